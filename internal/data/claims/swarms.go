package claims

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/store"
)

// swarm identifies the swarm whose marks count. A restore keeps both fields.
type swarm struct {
	id string
	// created is a generation: the time of the swarm's creation in Unix nanoseconds.
	created uint64
}

func swarmOf(s *store.Snapshot) swarm {
	for c := range s.Clusters.All() {
		return swarm{c.GetId(), uint64(max(c.GetMeta().GetCreatedAt().AsTime().UnixNano(), 0))}
	}
	return swarm{}
}

// wrote reports whether m is a mark of this swarm. One of release 0.4.0 names no swarm. It counts unless it is
// older than the swarm, because ignoring a mark of its own would make a restored swarm forget data.
func (w swarm) wrote(m *skep.VolumeMark) bool {
	if m.SwarmId == "" {
		return m.Generation >= w.created
	}
	return m.SwarmId == w.id
}

// own returns a report without the marks of other swarms, whose volumes are then like any others without a claim.
// report is not modified.
func (w swarm) own(report *skep.VolumeReport) *skep.VolumeReport {
	foreign := func(m *skep.VolumeMark) bool { return !w.wrote(m) }
	notLeft := func(m *skep.VolumeMark) bool { return m.LeftFor == "" }
	report = proto.CloneOf(report)
	for _, v := range recordsIn(report) {
		if marks := v.GetRecord().GetMarks(); slices.ContainsFunc(marks, foreign) {
			v.LeftByOtherSwarm = !slices.ContainsFunc(marks, notLeft)
			v.Record.Marks = slices.DeleteFunc(marks, foreign)
		}
	}
	return report
}

// stampsForMissingSwarmID returns a stamp for each mark of release 0.4.0 in a stored report, so that it comes to name its swarm.
func stampsForMissingSwarmID(report *skep.VolumeReport) []*skep.VolumeStamp {
	var stamps []*skep.VolumeStamp
	for _, v := range report.GetVolumes() {
		for _, m := range v.GetRecord().GetMarks() {
			if m.SwarmId == "" {
				stamps = append(stamps, &skep.VolumeStamp{Volume: v.Name, VolumeId: v.Record.Id, Mark: m})
			}
		}
	}
	return stamps
}

// withSwarmID returns copies of stamps whose marks name this swarm.
func (w swarm) withSwarmID(stamps []*skep.VolumeStamp) []*skep.VolumeStamp {
	var signed []*skep.VolumeStamp
	for _, stamp := range stamps {
		if stamp = proto.CloneOf(stamp); stamp.Mark != nil {
			stamp.Mark.SwarmId = w.id
		}
		signed = append(signed, stamp)
	}
	return signed
}
