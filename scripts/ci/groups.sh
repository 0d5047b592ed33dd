# Sourced by .ci/run: selects the parts to run, installs the programs that tests need, and records the result and time
# of each group. The caller sets `parts` to the names of its parts.

programs=${XDG_CACHE_HOME:-$HOME/.cache}/quorate-test-programs
wanted=${*:-$parts}

for part in $wanted; do
  [[ " $parts " != *" $part "* ]] || continue
  printf 'Usage: %s [--all] [PART...]\nRuns all parts by default: %s\n' "$0" "$parts" >&2
  [[ $part == --help || $part == -h ]] && exit 0
  exit 2
done

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# The tests write their results there, and fail instead of skipping if a program is missing.
export QUORATE_CI=$work
touch "$work/results"

is_wanted() { [[ " $wanted " == *" $1 "* ]]; }

# group NAME COMMAND...: records the command's exit code and times. A failure does not stop the later groups.
group() {
  local status=0 times TIMEFORMAT='%0R %0U %0S'
  { times=$({ time "${@:2}" >&3 2>&3; } 2>&1) || status=$?; } 3>&1
  echo "$status $times $1" >>"$work/groups"
}

# Waits for the latest background job, and prints its output. If it was cut short, its other groups are missing.
finish_background() {
  wait $! || echo "$? 0 0 0 background job" >>"$work/groups"
  cat "$work/background.log"
}

# If a program cannot be installed, only the tests that need it fail.
scripts/ci/install-programs.sh "$programs" $wanted || echo "Not all programs could be installed." >&2
PATH=$PATH:$programs/bin
