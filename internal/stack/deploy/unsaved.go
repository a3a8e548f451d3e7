package deploy

import (
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/model"
)

// An undo gives data an older third-party image only if its deploy has saved that data. Whatever sparing.go and the last
// resort decide, the swarm therefore looks for writes just before the undo reverts a service that has UnsavedWriters. If
// it finds any, that service keeps its new image for good.

// noteUnsavedWriters names, for each service of the undo, the new images whose writes keep it from being reverted.
func (p *sparing) noteUnsavedWriters(written map[string]Written) {
	for _, writer := range p.upgrades {
		if !writer.mayConvertData() {
			continue
		}
		if writer.Target == nil {
			p.noteHeir(writer, written)
			continue
		}
		if slices.Contains(p.failed.Saved, writer.name) {
			continue
		}
		for _, u := range p.upgrades {
			if p.staysWith(u, writer) {
				u.record.UnsavedWriters = append(u.record.UnsavedWriters, writer.name)
			}
		}
	}
}

// staysWith reports whether u keeps its new image if a writer has written. The first row that matches decides.
func (p *sparing) staysWith(u, writer *upgrade) bool {
	switch {
	case u.record == nil, p.runsOnce(u): // the undo starts no older image
		return false
	case !u.ThirdParty, u.startsFirst():
		return false
	case u == writer:
		return true
	case sharesData(u, writer):
		return u.HasStarted || sharesImage(u, writer)
	case sharesImage(u, writer): // a worker must match the version of its application
		return p.servesSite(writer) || p.runsOnce(writer)
	}
	return false
}

// noteHeir handles a new service that has inherited the data of a removed one, as after a rename.
func (p *sparing) noteHeir(heir *upgrade, written map[string]Written) {
	for name, w := range written {
		record := ServiceOf(p.undo, name)
		wasRemoved := w.Deployed == nil && record != nil
		if !wasRemoved || slices.Contains(p.failed.Saved, name) {
			continue
		}
		former := &upgrade{Deployed: w.Target, data: lastingData(w.Target)}
		if sharesData(former, heir) && !sharesImage(former, heir) {
			record.UnsavedWriters = append(record.UnsavedWriters, heir.name)
		}
	}
}

// mayConvertData is false for a start-first service, whose owner has declared that two versions may share its data.
func (u *upgrade) mayConvertData() bool { return u.ThirdParty && u.hasData() && !u.startsFirst() }

func (u *upgrade) startsFirst() bool {
	return model.UpdateRules(&api.Service{Spec: u.Deployed}).GetOrder() == api.UpdateConfig_START_FIRST
}

// KeptForData reports whether an undo has left a service alone, because a new image has written to unsaved data.
func KeptForData(s *skep.DeployedService) bool {
	return s.GetSpared() && s.SpareReason == skep.DeployedService_UNSAVED_DATA
}

func (s *service) keptForData() bool { return KeptForData(s.DeployedService) }

// keepForData gives up the revert of s, because some of its UnsavedWriters have written.
func (r *Run) keepForData(s *service, writers []string) {
	s.spareForGood(writers)
	for _, name := range writers {
		delete(r.record.Unpruned, name) // an heir stays in the place of s
	}
}

// noteKeptFailures fails an undo that has had to leave a service broken.
func (r *Run) noteKeptFailures() {
	for _, s := range r.where((*service).keptForData) {
		// The status of a removed service cannot show that its heir works.
		if s.failsWhileSpared() || s.Action == skep.StackChange_CREATE {
			r.noteOutcome(sideFailure, r.keptFailure(s))
		}
	}
}

// keptFor returns a service that keeps its image for its data, and may be why a site fails. It may be nil.
func (r *Run) keptFor(st *skep.AwaitedSite) *service {
	if own := r.byName[responsibleFor(st)]; own != nil && own.keptForData() {
		return own
	}
	for _, s := range r.where((*service).keptForData) {
		if r.siteMayNeed(st, s) {
			return s
		}
	}
	return nil
}

func (r *Run) keptFailure(s *service) result {
	cause := keptText(s) + "\nFix the cause and deploy again. Or run '" + r.revertCommand(s) + "', " + riskOfOldImage + "."
	return result{outcome: skep.StackDeploy_FAILED, cause: newCause(skep.DeployCause_IMAGE_KEPT, s.Name, cause), service: s.Name}
}

const riskOfOldImage = "which starts the old image on that data: it may refuse the data, or damage it"

func keptText(s *service) string {
	const unsaved = ", and this deploy has made no backup of that"
	writers := strings.Join(s.UnsavedWriters, " and ")
	switch {
	case s.Action == skep.StackChange_CREATE:
		return "service " + s.Name + " was not created again, because the new image of " + writers + " may have converted its data" + unsaved
	case slices.Contains(s.UnsavedWriters, s.Name):
		return "service " + s.Name + " keeps its new image, which may have converted its data" + unsaved
	}
	return "service " + s.Name + " keeps its new image, because " + writers + " may have converted data" + unsaved
}

// noteKept names such a service in the result of an undo, unless its failure does.
func (r *Run) noteKept(s *service) {
	cause := causeOf(r.record)
	if cause.Code == skep.DeployCause_IMAGE_KEPT && cause.Subject == s.Name {
		return
	}
	r.record.Notes = append(r.record.Notes, keptText(s)+"; keep that image in the files, or run '"+r.revertCommand(s)+"', "+riskOfOldImage)
}
