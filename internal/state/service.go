package state

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"skep/api"
	"skep/internal/sys/timespan"
)

// The values of StrategyLabel.
const (
	strategySpread  = "spread"
	strategyBinpack = "binpack"
)

func serviceLabel(spec *api.ServiceSpec, key string) string {
	return spec.GetAnnotations().GetLabels()[key]
}

func hasLabel(spec *api.ServiceSpec, key string) bool {
	_, given := spec.GetAnnotations().GetLabels()[key]
	return given
}

// duration returns the value of a service label, or 0 if it is absent or not a positive duration.
func duration(spec *api.ServiceSpec, key string) time.Duration {
	text := serviceLabel(spec, key)
	if text == "" {
		return 0
	}
	d, _ := timespan.Parse(text)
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
func Packs(spec *api.ServiceSpec) bool { return serviceLabel(spec, StrategyLabel) == strategyBinpack }

// IsProject reports whether a service belongs to a Compose project, which "up" or "stack deploy --compose" has deployed.
// Such a service gets Compose's behaviour where that differs from the behaviour of a Docker stack. spec may be nil.
func IsProject(spec *api.ServiceSpec) bool { return serviceLabel(spec, ComposeLabel) == "true" }

// IsProjectSingleton reports whether a service belongs to a project, and is replicated with exactly one replica.
func IsProjectSingleton(spec *api.ServiceSpec) bool {
	return IsProject(spec) && spec.GetReplicated().GetReplicas() == 1
}

// IsProjectContainer reports whether a service belongs to a project, and its tasks are containers.
func IsProjectContainer(spec *api.ServiceSpec) bool {
	return IsProject(spec) && spec.GetTask().GetContainer() != nil
}

// IsOneOff reports whether a service is a job that "service run" created.
func IsOneOff(spec *api.ServiceSpec) bool {
	return spec.GetReplicatedJob() != nil && hasLabel(spec, OneOffLabel)
}

// Held reports whether the annotations of a one-off job have HeldLabel.
func Held(a *api.Annotations) bool { return a.GetLabels()[HeldLabel] == "true" }

// MinAvailable returns how many replicas a move must leave running. A percentage is rounded up.
func MinAvailable(spec *api.ServiceSpec, replicas uint64) uint64 {
	n, percent, _ := parseMinAvailable(serviceLabel(spec, MinAvailableLabel))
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
		if d, err := timespan.Parse(text); given && (err != nil || d <= 0) {
			return fmt.Errorf("label %s is %.80q: must be a positive duration such as 90s or 5m", key, text)
		}
	}
	if err := CheckLocalDataLabel(labels); err != nil {
		return err
	}
	if err := checkChoice(labels, StrategyLabel, strategySpread, strategyBinpack); err != nil {
		return err
	}
	if err := checkStopDelay(labels); err != nil {
		return err
	}
	if err := checkMinAvailable(labels); err != nil {
		return err
	}
	if err := checkAutoUpdateLabels(labels); err != nil {
		return err
	}
	if err := checkBackupLabels(labels); err != nil {
		return err
	}
	if err := checkChoice(labels, LoopbackLabel, "true", "false"); err != nil {
		return err
	}
	return checkSiteCheck(labels)
}

func checkMinAvailable(labels map[string]string) error {
	text, given := labels[MinAvailableLabel]
	if _, _, ok := parseMinAvailable(text); given && !ok {
		return fmt.Errorf("label %s is %.80q: must be a number of replicas such as 2, or a percentage from 0%% to 100%%",
			MinAvailableLabel, text)
	}
	return nil
}

// checkChoice validates a label that has two possible values.
func checkChoice(labels map[string]string, key, one, other string) error {
	if text, given := labels[key]; given && text != one && text != other {
		return fmt.Errorf("label %s is %.80q: must be %s or %s", key, text, one, other)
	}
	return nil
}
