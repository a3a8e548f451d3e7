package compose

import (
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"

	"skep/internal/state"
	"skep/internal/sys/cron"
)

// updateKey is the key of x-skep that asks for automatic updates.
const updateKey = "update"

func (s serviceTranslator) updatePath() string { return join(join(s.key, extensionKey), updateKey) }

// translateUpdate turns x-skep.update into service labels, whose change restarts no task.
func (s serviceTranslator) translateUpdate() {
	settings, _ := s.Extensions[extensionKey].(mapping)
	value, given := settings[updateKey]
	if !given {
		return
	}
	switch key := s.updatePath(); {
	case s.extras.build != nil:
		s.failf(key, "the service has build, so no registry has its next image; remove one of them")
		return
	case strings.Contains(s.Image, "@"):
		s.failf(key, "the image has a digest, which no update may change; remove the digest, or this key")
		return
	}
	policy := s.updatePolicy(value)
	for label, setting := range map[string]string{
		state.AutoUpdateLabel: policy.Schedule, state.AutoUpdateZoneLabel: policy.Timezone, state.AutoUpdateMinAgeLabel: policy.MinAge,
	} {
		if setting != "" {
			s.Deploy.Labels = s.Deploy.Labels.Add(label, setting)
		}
	}
}

// updatePolicy reads a schedule, or a mapping that has one. It returns the zero value after an error.
func (s serviceTranslator) updatePolicy(value any) (none state.UpdatePolicy) {
	key := s.updatePath()
	scheduleKey := join(key, "schedule")
	settings, isMapping := value.(mapping)
	if !isMapping {
		settings, scheduleKey = mapping{"schedule": value}, key
	}
	known := []string{"schedule", "timezone", "min_age"}
	for _, name := range sortedKeys(settings) {
		if !slices.Contains(known, name) {
			s.failf(join(key, name), "unknown key; %s", suggest(name, known, "use schedule, timezone and min_age, with a space after each colon"))
			return none
		}
	}
	setting := func(name string) string { return strings.TrimSpace(text(settings[name])) }
	policy := state.UpdatePolicy{Schedule: setting("schedule"), Timezone: setting("timezone"), MinAge: setting("min_age")}
	if policy.Schedule == "" {
		s.failf(key, "has no schedule; write it like update: weekly, or update: {schedule: daily, min_age: 24h}")
		return none
	}
	if _, err := policy.Times(time.UTC, ""); err != nil {
		s.failf(scheduleKey, "%.80q %w", policy.Schedule, err)
		return none
	}
	if _, err := cron.Zone(policy.Timezone); err != nil {
		s.failf(join(key, "timezone"), "%.80q %w", policy.Timezone, err)
		return none
	}
	if _, err := policy.Age(); err != nil {
		s.failf(join(key, "min_age"), "%.80q %w", policy.MinAge, err)
		return none
	}
	return policy
}

// checkSharedUpdates refuses different settings for services with the same image, because those are updated together.
func checkSharedUpdates(services map[string]serviceTranslator) {
	firstWith := map[string]serviceTranslator{}
	for _, name := range sortedKeys(services) {
		s := services[name]
		policy := state.UpdatePolicyOf(s.Deploy.Labels)
		image, err := reference.ParseDockerRef(s.Image)
		if err != nil || policy.Schedule == "" { // checkImage reports the error
			continue
		}
		first, exists := firstWith[image.String()]
		if !exists {
			firstWith[image.String()] = s
		} else if policy != state.UpdatePolicyOf(first.Deploy.Labels) {
			s.failf(s.updatePath(), "differs from that of %s, which has the same image and is updated with it; keep the key on one of them", first.Name)
		}
	}
}
