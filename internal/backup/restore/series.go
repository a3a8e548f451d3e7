package restore

import (
	"fmt"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/data/claims"
)

// candidates holds the series of snapshots that a name has, one for each piece of data that it has stood for.
type candidates struct {
	*planner
	// item is the present data, or nil.
	item *coverage.Item
	// known holds the identities of the item and of the data that its slots have left behind.
	known []string
	// undecided is the result of [planner.leftAmongReplicas].
	undecided []string
	// unclaimed is the part of all that is not known, and first the earliest series that is.
	all, unclaimed [][]*skep.BackupSnapshot
	first          []*skep.BackupSnapshot
}

// seriesRules decides the default of a restore: the first row that applies. Without pick, the user must choose.
var seriesRules = []struct {
	name    string
	applies func(*candidates) bool
	pick    func(*candidates) []*skep.BackupSnapshot
}{
	{name: "one of several replicas has left its data", applies: func(c *candidates) bool { return len(c.undecided) > 0 }},
	{
		name: "only one piece of data has backups", applies: func(c *candidates) bool { return len(c.all) == 1 },
		pick: func(c *candidates) []*skep.BackupSnapshot { return c.all[0] },
	},
	{name: "the swarm has no record of any", applies: func(c *candidates) bool { return c.first == nil }},
	{name: "the present data was first saved after a failover", applies: (*candidates).beganAfterFailover},
	{name: "the service has lost its data twice", applies: (*candidates).lostTwice},
	{name: "replicas with different data share the volume", applies: func(c *candidates) bool { return c.mixesReplicas(c.item) }},
	{name: "the known data may have replaced other data", applies: func(c *candidates) bool { return slices.ContainsFunc(c.unclaimed, c.mayHaveReplaced) }},
	{
		name: "the data that came first is the real one", applies: func(*candidates) bool { return true },
		pick: func(c *candidates) []*skep.BackupSnapshot { return c.first },
	},
}

// defaultSeries returns the snapshots among which a restore of name chooses unless it is told. item may be nil.
//
// A name can have stood for several pieces of data, such as the real one and an empty volume after a failover. Only
// a record of the swarm, or the absence of any alternative, may decide between them.
func (p *planner) defaultSeries(name string, item *coverage.Item) ([]*skep.BackupSnapshot, error) {
	c := p.candidatesFor(name, item)
	if len(c.all) == 0 && p.run != nil {
		return nil, fmt.Errorf("%w of %s from that run or an earlier one", errNoBackup, coverage.Title(name))
	}
	if len(c.all) == 0 {
		return nil, fmt.Errorf("%w of %s", errNoBackup, coverage.Title(name))
	}
	rules := seriesRules
	for !rules[0].applies(c) {
		rules = rules[1:]
	}
	if rules[0].pick != nil {
		return rules[0].pick(c), nil
	}
	return nil, fmt.Errorf("the repository has backups of different data as %s, and %s: choose one with --snapshot; the latest are %s",
		coverage.Title(name), rules[0].name, c.describe())
}

func (p *planner) candidatesFor(name string, item *coverage.Item) *candidates {
	c := &candidates{planner: p, item: item, undecided: p.leftAmongReplicas(item)}
	if item != nil {
		c.known = []string{item.Id}
		for _, left := range p.claims {
			if item.Replaces(left) && !p.taken(claims.DataID(left)) {
				c.known = append(c.known, claims.DataID(left))
			}
		}
	}
	seen := map[string]bool{}
	for _, s := range p.snapshots {
		if p.passedOver(s, item) {
			continue
		}
		if s.Name == name && restic.Good(s) && !seen[s.DataId] {
			seen[s.DataId] = true
			c.consider(p.series(name, s.DataId))
		}
	}
	return c
}

func (c *candidates) consider(series []*skep.BackupSnapshot) {
	switch id := series[0].DataId; {
	case slices.Contains(c.known, id):
		if c.first == nil || c.earlier(series, c.first) {
			c.first = series
		}
	case !slices.Contains(c.undecided, id) && c.belongsElsewhere(id, c.item):
		return
	default:
		c.unclaimed = append(c.unclaimed, series)
	}
	c.all = append(c.all, series)
}

func (c *candidates) isPresent(series []*skep.BackupSnapshot) bool {
	return c.item != nil && series[0].DataId == c.item.Id
}

func (c *candidates) beganAfterFailover() bool {
	return c.isPresent(c.first) && c.savedOnlySinceFailover(c.item, c.first)
}

// lostTwice reports whether the data from after a failover is lost too. The slot may have filled it for months.
func (c *candidates) lostTwice() bool {
	if c.isPresent(c.first) || c.request.Snapshot != "" {
		return false
	}
	return unusable(c.item) && slices.ContainsFunc(c.all, c.isPresent)
}

// mayHaveReplaced reports whether the first known data may have taken the place of some unclaimed data by accident.
func (c *candidates) mayHaveReplaced(other []*skep.BackupSnapshot) bool {
	if !other[0].Foreign && c.forgottenBetween(other, c.first) {
		return true
	}
	// Lost data that has replaced no other, as far as the records go, is the real one: any earlier data was given up.
	onlyLostData := len(c.known) == 1 && c.item.Lost()
	return c.earlier(other, c.first) && !onlyLostData
}

func (c *candidates) describe() string {
	var choices []string
	for _, series := range c.all {
		choice := describeSnapshot(last(series))
		if c.isPresent(series) {
			choice += ", which is of the present data"
		} else if series[0].Foreign {
			choice += ", which another swarm has made"
		}
		choices = append(choices, choice)
	}
	return strings.Join(choices, "; ")
}
