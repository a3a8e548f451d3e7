package copiedfiles

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// Watched is a config or secret that a service uses, and that an admin has copied from a file on a node.
type Watched struct {
	ID, Path string
	Origin   *skep.StackDeploy
	sum      []byte
}

// WatchedOn returns the copies whose files are on a node, sorted by path.
func WatchedOn(s *store.Snapshot, nodeID string) (watched []Watched) {
	services := slices.DeleteFunc(slices.Collect(s.Services.All()), func(svc *api.Service) bool {
		return !Possible(svc) || state.StackStopped(svc.Spec)
	})
	if len(services) == 0 {
		return nil
	}
	deploys, origins := collection.Deploys().All(s), map[string]*skep.StackDeploy{}
	slices.SortFunc(deploys, func(a, b *skep.StackDeploy) int { return a.StartedAt.AsTime().Compare(b.StartedAt.AsTime()) })
	for _, d := range deploys {
		origins[d.Stack] = Origin([]*skep.StackDeploy{cmp.Or(origins[d.Stack], d), d})
	}
	for _, svc := range services {
		origin := origins[svc.Spec.Annotations.Labels[model.StackLabel]]
		files := origin.GetOptions().GetFiles()
		byAdmin := origin.GetCaller() == nil || origin.Caller.GetRights().GetRole() == skep.Rights_ADMIN
		if files.GetNodeId() != nodeID || !byAdmin {
			continue
		}
		for _, id := range CopiedInto(svc, slices.Collect(s.TasksOf(svc.Id))) {
			if c, sum := fileOf(s, files, id); c != nil {
				watched = append(watched, Watched{ID: id, Path: Path(files.Folder, c), Origin: origin, sum: sum})
			}
		}
	}
	slices.SortFunc(watched, func(a, b Watched) int { return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(a.ID, b.ID)) })
	return slices.CompactFunc(watched, func(a, b Watched) bool { return a.ID == b.ID })
}

// fileOf returns the file of a config or secret, or nil, and the sum of the copy.
func fileOf(s *store.Snapshot, files *skep.ProjectFiles, id string) (*skep.FileCopy, []byte) {
	if c, exists := s.Configs.Get(id); exists {
		return Find(files, state.FirstVersion(c.Spec.Annotations), false), Sum(c.Spec.Data, c.Spec.Templating)
	}
	if c, exists := s.Secrets.Get(id); exists {
		return Find(files, state.FirstVersion(c.Spec.Annotations), true), Sum(c.Spec.Data, c.Spec.Templating)
	}
	return nil, nil
}

// DiffersSince returns since when a node has reported w as stale, or nil.
func (w Watched) DiffersSince(report *skep.VolumeReport) *timestamppb.Timestamp {
	for _, c := range report.GetStaleCopies() {
		if c.Id == w.ID {
			return c.DiffersSince
		}
	}
	return nil
}

// Checks returns what to ask a node, given its last report.
func Checks(s *store.Snapshot, nodeID string, last *skep.VolumeReport) (checks []*skep.CopyCheck) {
	for _, w := range WatchedOn(s, nodeID) {
		checks = append(checks, &skep.CopyCheck{Id: w.ID, Path: w.Path, Sha256: w.sum, DiffersSince: w.DiffersSince(last)})
	}
	return checks
}

// DateDifferences sets the time of the differences that a report is the first to have.
func DateDifferences(report *skep.VolumeReport, now time.Time) {
	for _, c := range report.StaleCopies {
		c.DiffersSince = cmp.Or(c.DiffersSince, timestamppb.New(now))
	}
}
