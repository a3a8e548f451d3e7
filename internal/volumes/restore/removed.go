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
	"skep/internal/text/escape"
	"skep/internal/volumes/claims"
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

// wasInStack reports whether a name is that of a removed service of the request's stack. Only the name is left to tell:
// shop_test_db counts for shop unless the stack shop_test is deployed.
func (p *planner) wasInStack(service string) bool {
	if _, exists := p.s.Services.Named(service); exists || !strings.HasPrefix(service, p.request.Stack+"_") {
		return false
	}
	for end := len(p.request.Stack) + 1; end < len(service); end++ {
		if service[end] == '_' && p.hasServices(service[:end]) {
			return false
		}
	}
	return true
}

// lastSavedOfStack returns the snapshots of a removed stack, from the last manifest that lists any.
func (p *planner) lastSavedOfStack() (found []*skep.BackupSnapshot) {
	seen := map[string]bool{}
	for _, s := range slices.Backward(p.snapshots) {
		if seen[s.DataId] || s.Foreign { // that run is the last one of some data
			continue
		}
		seen[s.DataId] = true
		for _, saved := range p.manifestOf(s.Mark).GetData() {
			series := p.series(saved.Name, saved.Id)
			if len(series) > 0 && saved.Exempt == "" && slices.ContainsFunc(saved.Services, p.wasInStack) {
				found = append(found, last(series))
			}
		}
		if len(found) > 0 {
			break
		}
	}
	// A run after the removal lacks the volumes that were deleted before it.
	for _, c := range p.claims {
		series := p.series(c.Volume, claims.DataID(c))
		listed := slices.ContainsFunc(found, func(s *skep.BackupSnapshot) bool { return s.Name == c.Volume })
		switch {
		case listed, len(series) == 0, !p.wasInStack(c.Service):
		case claims.StateOf(c) == claims.Discarded:
			found = append(found, last(series))
		case path.IsAbs(c.Volume): // no report tells whether it is still there
			p.warn("folder %s stays as it is, because that run did not save it; if it was deleted, run 'swarmctl volume restore %s'",
				c.Volume, escape.Argument(c.Volume))
		}
	}
	return found
}

// planRemoved restores the data of a stack without services, so that its next deploy finds it.
func (p *planner) planRemoved() error {
	stack, saved := p.request.Stack, p.lastSavedOfStack()
	if len(saved) == 0 {
		return p.errNoData()
	}
	if at := slices.IndexFunc(saved, holdsOutput); at >= 0 {
		return fmt.Errorf("stack %s was removed, and only its services can load its dump of %s: deploy it again, and then run "+
			"'swarmctl volume restore --stack %[1]s --snapshot %.8[3]s'", escape.Argument(stack), timeText(restic.Order(saved[at])), saved[at].Id)
	}
	byHost := map[string]*skep.VolumeRestore{}
	var restores []*skep.VolumeRestore
	for _, s := range saved {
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
	p.note("Stack %s has no services. Deploy it again, and they start with this data.", stack)
	return nil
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
