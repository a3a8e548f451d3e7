package state

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"skep/api"
)

// The values of StrategyLabel.
const (
	strategySpread  = "spread"
	strategyBinpack = "binpack"
)

// duration returns the value of a service label, or 0 if it is absent or not a positive duration.
func duration(spec *api.ServiceSpec, key string) time.Duration {
	text := spec.GetAnnotations().GetLabels()[key]
	if text == "" {
		return 0
	}
	d, _ := time.ParseDuration(text)
	return max(d, 0)
}

// DisconnectGrace returns how long a task on a down node is kept, or 0 if the service does not say.
func DisconnectGrace(spec *api.ServiceSpec) time.Duration {
	return duration(spec, DisconnectGraceLabel)
}

// MoveDeadline returns how long a drain or rebalance may take, or 0 if the service does not say.
func MoveDeadline(spec *api.ServiceSpec) time.Duration { return duration(spec, MoveDeadlineLabel) }

// UpdateDeadline returns how long an updated task may take to run, or 0 if the service does not say.
func UpdateDeadline(spec *api.ServiceSpec) time.Duration { return duration(spec, UpdateDeadlineLabel) }

// MaxRestartDelay returns the limit of the restart backoff, or 0 if the service has no backoff.
func MaxRestartDelay(spec *api.ServiceSpec) time.Duration { return duration(spec, BackoffLabel) }

// Packs reports whether the service uses the binpack strategy.
func Packs(spec *api.ServiceSpec) bool {
	return spec.GetAnnotations().GetLabels()[StrategyLabel] == strategyBinpack
}

// MinAvailable returns how many replicas a move must leave running. A percentage is rounded up.
func MinAvailable(spec *api.ServiceSpec, replicas uint64) uint64 {
	n, percent, _ := parseMinAvailable(spec.GetAnnotations().GetLabels()[MinAvailableLabel])
	if percent {
		return (replicas*n + 99) / 100
	}
	return n
}

func parseMinAvailable(text string) (n uint64, percent, ok bool) {
	text, percent = strings.CutSuffix(text, "%")
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil || (percent && n > 100) {
		return 0, false, false
	}
	return n, percent, true
}

// CheckServiceLabels validates the values of Skep's service labels.
func CheckServiceLabels(labels map[string]string) error {
	durations := []string{
		BackoffLabel, UpdateDeadlineLabel, DisconnectGraceLabel, MoveDeadlineLabel, ScheduleTimeoutLabel,
	}
	for _, key := range durations {
		text, given := labels[key]
		if d, err := time.ParseDuration(text); given && (err != nil || d <= 0) {
			return fmt.Errorf("label %s is %.80q: must be a positive duration such as 90s or 5m", key, text)
		}
	}
	if err := CheckLocalDataLabel(labels); err != nil {
		return err
	}
	if strategy, given := labels[StrategyLabel]; given && strategy != strategySpread && strategy != strategyBinpack {
		return fmt.Errorf("label %s is %.80q: must be %s or %s", StrategyLabel, strategy, strategySpread, strategyBinpack)
	}
	if err := checkStopDelay(labels); err != nil {
		return err
	}
	text, given := labels[MinAvailableLabel]
	if _, _, ok := parseMinAvailable(text); given && !ok {
		return fmt.Errorf("label %s is %.80q: must be a number of replicas such as 2, or a percentage from 0%% to 100%%",
			MinAvailableLabel, text)
	}
	return nil
}
