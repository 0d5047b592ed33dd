// The welcome screen of an empty store, which shows how to create the first key.
import { Command } from '../components/command.ts'
import { html } from '../components/html.ts'
import { BASE_URL } from '../api-client/request.ts'

export const Welcome = ({ onCreate }: { onCreate: () => void }) => html`
  <div class="welcome">
    <i class="mark"></i>
    <h1>Welcome. This store is empty.</h1>
    <p>Create your first key here or from a terminal. It will appear automatically.</p>
    <p><button class="primary" type="button" onClick=${onCreate}>Create the first key</button></p>
    <${Command} text=${`curl -X PUT --data-binary hello ${BASE_URL}/v1/kv/greeting`} />
    <${Command} text=${`quorate put greeting hello --endpoints ${BASE_URL}`} />
  </div>
`
