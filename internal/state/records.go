package state

import (
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
)

// The released records in this file are stored as the labels of a resource. A new kind should use a
// protobuf payload instead, as RemovedNodeKind does.

// DashboardToken is the stored form of a dashboard token.
type DashboardToken struct {
	Name string
	// Hash is the hexadecimal SHA-256 digest of the token.
	Hash string
	// Expires is zero, and so has passed, if the stored time is invalid.
	Expires time.Time
}

// DashboardTokenOf returns the token that r stores, and false if r is nil or of another kind.
func DashboardTokenOf(r *api.Resource) (DashboardToken, bool) {
	if r.GetKind() != DashboardTokenKind {
		return DashboardToken{}, false
	}
	labels := r.GetAnnotations().GetLabels()
	return DashboardToken{Name: labels["name"], Hash: labels["sha256"], Expires: parseTime(labels["expires"])}, true
}

// Resource returns the resource that stores t under the given ID.
func (t DashboardToken) Resource(id string) *api.Resource {
	labels := map[string]string{"name": t.Name, "sha256": t.Hash, "expires": t.Expires.UTC().Format(time.RFC3339)}
	return &api.Resource{
		Id: id, Kind: DashboardTokenKind,
		Annotations: &api.Annotations{Name: DashboardTokenKind + "." + id, Labels: labels},
	}
}

// Takeover is the replicated progress of a takeover. Its resource has TakeoverKind as ID and name.
// Docker's managers replicate resources and never modify them.
type Takeover struct {
	Phase skep.TakeoverStatusResponse_Phase
	// Stale lists the tasks that still mount the previous manager's Docker socket.
	Stale []string
	// Demoting is set while the Docker managers are being demoted. It holds their hosts, by node ID.
	Demoting map[string]TakeoverHost
	// GraceUntil is when the leader resumes marking nodes down.
	GraceUntil time.Time
}

// TakeoverHost is the swarmd beside a Docker manager, with the socket redirect that it will serve.
type TakeoverHost struct {
	Swarmd   string
	From, To string
	SocketID string
}

// TakeoverOf returns the takeover that r stores. A nil r gives phase NONE.
func TakeoverOf(r *api.Resource) Takeover {
	labels := r.GetAnnotations().GetLabels()
	t := Takeover{
		Phase:      skep.TakeoverStatusResponse_Phase(skep.TakeoverStatusResponse_Phase_value[labels["phase"]]),
		Stale:      strings.Fields(labels["stale-tasks"]),
		Demoting:   map[string]TakeoverHost{},
		GraceUntil: parseTime(labels["grace-until"]),
	}
	for key, swarmd := range labels {
		if id, ok := strings.CutSuffix(key, ".swarmd"); ok {
			t.Demoting[id] = TakeoverHost{
				Swarmd: swarmd, From: labels[id+".from"], To: labels[id+".to"], SocketID: labels[id+".socket"],
			}
		}
	}
	return t
}

// Resource returns the resource that stores t.
func (t Takeover) Resource() *api.Resource {
	labels := map[string]string{
		"phase":       t.Phase.String(),
		"stale-tasks": strings.Join(t.Stale, " "),
		"grace-until": t.GraceUntil.UTC().Format(time.RFC3339),
	}
	for id, h := range t.Demoting {
		labels[id+".swarmd"], labels[id+".socket"] = h.Swarmd, h.SocketID
		labels[id+".from"], labels[id+".to"] = h.From, h.To
	}
	return &api.Resource{Id: TakeoverKind, Kind: TakeoverKind, Annotations: &api.Annotations{Name: TakeoverKind, Labels: labels}}
}
