package backupchoice

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"skep/api/skep"
)

// This file has the refusals of the default, and the choices that they list.

// maxListed limits the backups that a refusal lists.
const maxListed = 5

func (c *chooser) errRestoredAlready(runs []run) error {
	why := fmt.Sprintf("stack %s has already been rolled back with its data, in revision %d, "+
		"and doing that again would set aside what was written since", c.request.Stack, c.revisions.RestoredLast())
	return c.refusal(why, nil, runs)
}

func (c *chooser) errWentForward(runs []run) error {
	why := fmt.Sprintf("stack %s has gone forward again to the version of revision %d, "+
		"so it is unclear whether to take that update back or only to return the data", c.request.Stack, c.request.Revision)
	return c.refusal(why, c.wayBack(runs), runs)
}

func (c *chooser) errNoBackup(runs []run) error {
	why := fmt.Sprintf("stack %s has no complete backup that was made while it had the specs of revision %d", c.request.Stack, c.request.Revision)
	if len(runs) == 0 {
		return errors.New(why + ", and no other; see 'swarmctl backup ls'")
	}
	return c.refusal(why, c.wayBack(runs), runs)
}

func (c *chooser) errDiscarded(plan *skep.DataRollbackPlan, runs []run) error {
	why := fmt.Sprintf("the last backup of stack %s with the specs of revision %d, of %s, has data that an earlier rollback or restore has discarded",
		c.request.Stack, c.request.Revision, timeText(plan.Backup.Time.AsTime()))
	return c.refusal(why, c.wayBack(runs), runs)
}

// refusal lists wayBack, unless it is nil, and then the latest runs. It leaves out those without a revision, whose data
// would meet another version.
func (c *chooser) refusal(why string, wayBack *run, runs []run) error {
	var choices []string
	if wayBack != nil {
		choices = append(choices, fmt.Sprintf("'--to %d --snapshot %.8s' (%s; it takes the last update back)",
			wayBack.revision, wayBack.snapshotID, timeText(wayBack.time)))
	}
	for _, r := range runs {
		isListed := wayBack != nil && r.snapshotID == wayBack.snapshotID
		if _, err := c.all.Content(r.revision); err == nil && !isListed && len(choices) < maxListed {
			choices = append(choices, fmt.Sprintf("'%s' (%s; %s)", c.flagsFor(r), timeText(r.time), describe(r)))
		}
	}
	if len(choices) > 0 {
		why += ". To choose a backup, add " + strings.Join(choices, ", or ")
	}
	if len(runs) > len(choices) {
		why += fmt.Sprintf(". 'swarmctl backup ls VOLUME' lists %d more", len(runs)-len(choices))
	}
	return errors.New(why)
}

// flagsFor returns the flags that choose a run. The data of another version comes with that version, because the
// requested one would migrate or refuse it.
func (c *chooser) flagsFor(r run) string {
	flags := fmt.Sprintf("--snapshot %.8s", r.snapshotID)
	if !r.hasSpecs {
		return fmt.Sprintf("--to %d %s", r.revision, flags)
	}
	return flags
}

func describe(r run) string {
	text := r.flaw
	if text == "" {
		text = fmt.Sprintf("it is of revision %d", r.revision)
	}
	if r.discarded {
		text += ", and its data was discarded"
	}
	return text
}

// wayBack returns the latest of some runs that takes the stack's last update back with its own revision, or nil.
func (c *chooser) wayBack(runs []run) *run {
	before := c.all.BeforeLastUpdate()
	choosers := map[uint64]*chooser{}
	for _, r := range runs {
		if r.discarded || !slices.Contains(before, r.revision) {
			continue
		}
		if choosers[r.revision] == nil {
			request := &skep.PlanDataRollbackRequest{Stack: c.request.Stack, Revision: r.revision, Except: c.request.Except}
			other, err := newChooser(c.s, c.repository, request)
			if err != nil {
				continue // nothing can return to that revision
			}
			choosers[r.revision] = other
		}
		if _, err := choosers[r.revision].completePlan(r); err == nil {
			return &r
		}
	}
	return nil
}
