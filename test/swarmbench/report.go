package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"
)

// result is one reported figure.
type result struct {
	Bench string `json:"bench"`
	// Params describes the input, such as "clients=64".
	Params string `json:"params"`
	// Value is in Unit. Detail holds secondary figures.
	Value  float64 `json:"value"`
	Unit   string  `json:"unit"`
	Detail string  `json:"detail,omitempty"`
	// Limit is the baseline in the same unit, or 0. With a baseline, Ratio is Value/Limit.
	Limit float64 `json:"limit,omitempty"`
	Ratio float64 `json:"ratio,omitempty"`
	// Peer is the program whose figure is the baseline, if there is one.
	Peer string `json:"peer,omitempty"`
	// Check describes the correctness check that passed.
	Check string `json:"check"`
}

// against sets the baseline.
func (r result) against(limit float64) result {
	r.Limit = limit
	if limit > 0 {
		r.Ratio = r.Value / limit
	}
	return r
}

// median returns the result with the median ratio and adds the range to its detail.
func median(results []result) result {
	sorted := slices.SortedFunc(slices.Values(results), func(a, b result) int { return cmp.Compare(a.Ratio, b.Ratio) })
	r := sorted[len(sorted)/2]
	spread := fmt.Sprintf("%d rounds, ratios %.2f to %.2f", len(sorted), sorted[0].Ratio, sorted[len(sorted)-1].Ratio)
	r.Detail = strings.TrimPrefix(r.Detail+", "+spread, ", ")
	return r
}

func (r result) String() string {
	s := fmt.Sprintf("%-8s %-34s %10s %-10s", r.Bench, r.Params, number(r.Value), r.Unit)
	if r.Limit > 0 {
		s += fmt.Sprintf(" %6.2f × baseline %s", r.Ratio, number(r.Limit))
	}
	if r.Peer != "" {
		s += " of " + r.Peer
	}
	if r.Detail != "" {
		s += "  (" + r.Detail + ")"
	}
	return s
}

func number(v float64) string {
	switch {
	case math.Abs(v) >= 100:
		return fmt.Sprintf("%.0f", v)
	case math.Abs(v) >= 1:
		return fmt.Sprintf("%.2f", v)
	}
	return fmt.Sprintf("%.4f", v)
}

// print writes r to out as JSON and to human as text.
func (r result) print(out, human io.Writer) error {
	line, err := json.Marshal(r)
	if err != nil {
		return err
	}
	fmt.Fprintln(human, strings.TrimRight(r.String(), " "))
	_, err = fmt.Fprintf(out, "%s\n", line)
	return err
}

// latencies are durations of single calls.
type latencies []time.Duration

// percentile returns the p-quantile, for p from 0 to 1.
func (l latencies) percentile(p float64) time.Duration {
	if len(l) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(l))
	return sorted[min(int(p*float64(len(sorted))), len(sorted)-1)]
}

func (l latencies) String() string {
	return fmt.Sprintf("p50 %s, p99 %s", round(l.percentile(0.5)), round(l.percentile(0.99)))
}

// distribution formats the extremes and the percentiles between them.
func (l latencies) distribution() string {
	all := []string{"min " + round(l.percentile(0)).String()}
	for _, p := range []float64{10, 25, 50, 75, 90, 95} {
		all = append(all, fmt.Sprintf("p%g %s", p, round(l.percentile(p/100))))
	}
	return strings.Join(append(all, "max "+round(l.percentile(1)).String()), ", ")
}

// spread formats the durations in ascending order.
func (l latencies) spread() string {
	var all []string
	for _, d := range slices.Sorted(slices.Values(l)) {
		all = append(all, round(d).String())
	}
	return strings.Join(all, ", ")
}

func round(d time.Duration) time.Duration {
	if d > time.Second {
		return d.Round(10 * time.Millisecond)
	}
	return d.Round(10 * time.Microsecond)
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
