package restore

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/data/claims"
	"skep/internal/sys/escape"
	"skep/model"
)

// hasServices reports whether a stack is deployed.
func (p *planner) hasServices(stack string) bool {
	for svc := range p.s.Services.All() {
		if claims.StackOf(svc) == stack {
			return true
		}
	}
	return false
}

// lastSavedOfStack returns the snapshots of a removed stack, from the last manifest that lists any. With ambiguous,
// some of them may be those of another stack.
func (p *planner) lastSavedOfStack() (found []*skep.BackupSnapshot, ambiguous bool) {
	seen, certain := map[string]bool{}, false
	add := func(s *skep.BackupSnapshot, o ownership) {
		if o == notOwned || slices.Contains(found, s) {
			return
		}
		found = append(found, s)
		certain = certain || o == owned
		ambiguous = ambiguous || o == maybeOwned
	}
	for _, s := range slices.Backward(p.snapshots) {
		if seen[s.DataId] || s.Foreign { // that run is the last one of some data
			continue
		}
		seen[s.DataId] = true
		for _, saved := range p.manifestOf(s.Mark).GetData() {
			if series := p.series(saved.Name, saved.Id); len(series) > 0 && saved.Exempt == "" {
				add(last(series), p.ownershipOf(saved))
			}
		}
		if certain {
			break
		}
	}
	// A run after the removal lacks the volumes that were deleted before it.
	for _, c := range p.claims {
		series := p.series(c.Volume, claims.DataID(c))
		listed := slices.ContainsFunc(found, func(s *skep.BackupSnapshot) bool { return s.Name == c.Volume })
		switch o := p.ownershipOfClaimed(c); {
		case listed, len(series) == 0, o == notOwned:
		case claims.StateOf(c) == claims.Discarded:
			add(last(series), o)
		case path.IsAbs(c.Volume): // no report tells whether it is still there
			p.warn("folder %s stays as it is, because that run did not save it; if it was deleted, run 'swarmctl volume restore %s'",
				c.Volume, escape.Argument(c.Volume))
		}
	}
	return found, ambiguous
}

// planRemoved restores the data of a stack without services, so that its next deploy finds it.
func (p *planner) planRemoved() error {
	stack := p.request.Stack
	saved, ambiguous := p.lastSavedOfStack()
	if ambiguous {
		return p.errAmbiguousStack(saved)
	}
	if len(saved) == 0 {
		return p.errNoData()
	}
	byHost := map[string]*skep.VolumeRestore{}
	var restores []*skep.VolumeRestore
	var dumps []*skep.BackupSnapshot
	for _, s := range saved {
		if containsOutput(s) {
			dumps = append(dumps, s)
			continue
		}
		if at := slices.IndexFunc(p.items, func(i *coverage.Item) bool { return i.Name == s.Name }); at >= 0 {
			p.warn("%s was not deleted, and may be later than its backup: a deploy without a restore keeps it", coverage.Title(s.Name))
			p.include(p.items[at])
			continue
		}
		if byHost[s.Hostname] == nil {
			to, err := p.formerHome(s.Hostname)
			if err != nil {
				return err
			}
			byHost[s.Hostname] = &skep.VolumeRestore{To: endpointOf(to)}
			restores = append(restores, byHost[s.Hostname])
		}
		p.warnAbout(s, nil)
		d := dataAt(s.Name, s)
		d.Labels = map[string]string{model.StackLabel: stack}
		byHost[s.Hostname].Data = append(byHost[s.Hostname].Data, d)
	}
	for _, r := range restores {
		if err := p.add(r); err != nil {
			return err
		}
	}
	if len(dumps) > 0 {
		p.refuse(p.errNeedsDatabases(dumps))
		return nil
	}
	p.note("Stack %s has no services. Deploy it again, and they start with this data.", stack)
	return nil
}

// errNeedsDatabases returns the steps that load the dumps of a removed stack before its application starts.
func (p *planner) errNeedsDatabases(dumps []*skep.BackupSnapshot) error {
	var keys []string
	for _, dump := range dumps {
		_, service, _ := strings.Cut(dump.Name, ":")
		for _, c := range p.claims {
			if c.Volume == dump.Name && namedAfter(c.Service, p.request.Stack) { // a dump is also listed under the volume that it covers
				service = c.Service
			}
		}
		if slices.ContainsFunc(p.claims, func(c *skep.VolumeClaim) bool { return c.Service == service && claims.StateOf(c) != claims.Discarded }) {
			p.warn("service %s has data that was not deleted, and may be later than its dump: a deploy without a restore keeps it", service)
		}
		keys = append(keys, escape.Argument(strings.TrimPrefix(service, p.request.Stack+"_")))
	}
	slices.Sort(keys)
	return fmt.Errorf("the dump of %[1]s is not loaded yet, because that needs its service: deploy only %[2]s at first, "+
		"so that the application never sees an empty database; once all files are restored, run in the project's folder: "+
		"swarmctl up -p %[3]s --no-deps %[2]s && swarmctl volume restore --stack %[3]s --snapshot %.8[4]s && swarmctl up -p %[3]s",
		timeText(restic.Order(dumps[0])), strings.Join(slices.Compact(keys), " "), escape.Argument(p.request.Stack), dumps[0].Id)
}

// formerHome returns the node for unclaimed data that was saved on the node with a hostname.
func (p *planner) formerHome(hostname string) (*api.Node, error) {
	for _, m := range claims.Paired(p.s) {
		if p.request.To == "" && endpointOf(m.Engine).Hostname == hostname && p.usable(m.Engine) {
			return m.Engine, nil
		}
	}
	return p.destination(nil, nil, false)
}
