package state

import (
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sys/cron"
	"skep/internal/sys/timespan"
)

const (
	defaultMinAge = 72 * time.Hour
	// nightHour follows the default time of the backups.
	nightHour = 4
)

// AutoUpdateLabels returns the labels in which a service keeps the key x-skep.update.
func AutoUpdateLabels() []string {
	return []string{AutoUpdateLabel, AutoUpdateMinAgeLabel, AutoUpdateZoneLabel}
}

// HasAutoUpdates reports whether a service asks for automatic updates.
func HasAutoUpdates(spec *api.ServiceSpec) bool { return hasLabel(spec, AutoUpdateLabel) }

// UpdatePolicy holds the settings of a service's automatic updates as they were written. Only Schedule is required.
type UpdatePolicy struct{ Schedule, Timezone, MinAge string }

// UpdatePolicyOf returns the policy in the labels of a service.
func UpdatePolicyOf(labels map[string]string) UpdatePolicy {
	return UpdatePolicy{Schedule: labels[AutoUpdateLabel], Timezone: labels[AutoUpdateZoneLabel], MinAge: labels[AutoUpdateMinAgeLabel]}
}

// Times returns the scheduled times in a zone. The minute of daily and weekly depends on the swarm, which spreads the
// load on the registries. It is never the full hour.
func (p UpdatePolicy) Times(zone *time.Location, clusterID string) (*cron.Schedule, error) {
	minute := 1 + crc32.ChecksumIEEE([]byte(clusterID))%59
	expression := p.Schedule
	switch expression {
	case "daily":
		expression = fmt.Sprintf("%d %d * * *", minute, nightHour)
	case "weekly":
		expression = fmt.Sprintf("%d %d * * sun", minute, nightHour)
	}
	times, err := cron.Parse(expression, zone)
	if err != nil {
		return nil, fmt.Errorf(`must be daily, weekly, or a cron expression such as "0 4 * * sun" (%w)`, err)
	}
	return times, nil
}

// Age returns for how long the swarm must have known an image before it deploys it.
func (p UpdatePolicy) Age() (time.Duration, error) {
	if p.MinAge == "" {
		return defaultMinAge, nil
	}
	age, err := timespan.Parse(p.MinAge)
	if err != nil || age < 0 {
		return 0, errors.New("must be a duration such as 0s, 12h or 3d")
	}
	return age, nil
}

func checkAutoUpdateLabels(labels map[string]string) error {
	p := UpdatePolicyOf(labels)
	if _, given := labels[AutoUpdateLabel]; !given {
		if p != (UpdatePolicy{}) {
			return fmt.Errorf("labels %s and %s need the label %s: add that, or remove them", AutoUpdateMinAgeLabel, AutoUpdateZoneLabel, AutoUpdateLabel)
		}
		return nil
	}
	zone, err := cron.Zone(p.Timezone)
	if err != nil {
		return fmt.Errorf("label %s is %.80q: %w", AutoUpdateZoneLabel, p.Timezone, err)
	}
	if _, err := p.Times(zone, ""); err != nil {
		return fmt.Errorf("label %s is %.80q: %w", AutoUpdateLabel, p.Schedule, err)
	}
	if _, err := p.Age(); err != nil {
		return fmt.Errorf("label %s is %.80q: %w", AutoUpdateMinAgeLabel, p.MinAge, err)
	}
	return nil
}

// AutoUpdatesID returns the ID and name of the resource that stores the automatic updates of a stack.
func AutoUpdatesID(stack string) string { return hashedID(AutoUpdatesKind, stack, "") }

// AutoUpdatesResource returns the resource that stores u.
func AutoUpdatesResource(u *skep.AutoUpdates) (*api.Resource, error) {
	id := AutoUpdatesID(u.GetStack())
	return resourceWith(AutoUpdatesKind, id, id, u)
}

// AutoUpdatesOf returns a copy of the payload of r, and false if r is nil, of another kind or unreadable.
func AutoUpdatesOf(r *api.Resource) (*skep.AutoUpdates, bool) {
	return payloadOf[*skep.AutoUpdates](r, AutoUpdatesKind)
}
