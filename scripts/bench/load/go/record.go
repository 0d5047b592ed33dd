// Records the outcome of each request and summarizes the outcomes.
package main

import (
	"sort"
	"sync"
	"time"
)

// All workers share one recorder. The mutex costs a fraction of a microsecond for each request.
type recorder struct {
	mutex      sync.Mutex
	latencies  []time.Duration
	operations int
	errors     int
	firstError string
}

func (r *recorder) add(latency time.Duration, count int, err error) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if err != nil {
		r.errors++
		if r.firstError == "" {
			r.firstError = err.Error()
		}
		return
	}
	r.operations += count
	r.latencies = append(r.latencies, latency)
}

type result struct {
	Operations   int     `json:"operations"`
	PerSecond    float64 `json:"perSecond"`
	Errors       int     `json:"errors"`
	FirstError   string  `json:"firstError"`
	MedianMicros int64   `json:"medianMicros"`
	GeneratorCPU int64   `json:"generatorCpu"`
}

// Returns the nearest-rank median, or 0 if there are no times.
func median(times []time.Duration) time.Duration {
	if len(times) == 0 {
		return 0
	}
	sort.Slice(times, func(a, b int) bool { return times[a] < times[b] })
	return times[(len(times)-1)/2]
}

func (r *run) result() result {
	return result{
		Operations:   r.record.operations,
		PerSecond:    float64(r.record.operations) / r.ended.Sub(r.started).Seconds(),
		Errors:       r.record.errors,
		FirstError:   r.record.firstError,
		MedianMicros: median(r.record.latencies).Microseconds(),
		GeneratorCPU: ownCPU(),
	}
}
