package dockerapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"runtime"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client/pkg/versions"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/internal/engine/convert"
	"skep/internal/sys/version"
)

// dockerVersion is reported when no engine answers. Scripts compare the server version with
// Docker's releases to detect features, so Skep's own number would mislead them.
const dockerVersion = "29.0.0+skep"

// pingTimeout limits how long a hung engine delays /_ping, which starts every docker command.
const pingTimeout = time.Second

// minAnnouncedVersion is the oldest API version that all current clients accept from a server.
const minAnnouncedVersion = "1.44"

// announcedVersion returns the API version that clients should negotiate, given the engine's, or ""
// if no engine answers. It follows the engine because bodies are passed through untranslated.
func announcedVersion(engine string) string {
	switch {
	case engine == "" || versions.GreaterThan(engine, maxAPIVersion):
		return maxAPIVersion
	case versions.LessThan(engine, minAnnouncedVersion):
		return minAnnouncedVersion
	}
	return engine
}

func (h *Handler) ping(w http.ResponseWriter, r *http.Request) error {
	header := w.Header()
	header.Set("Cache-Control", "no-cache, no-store, must-revalidate")
	header.Set("Pragma", "no-cache")
	header.Set("Content-Type", "text/plain; charset=utf-8")
	header.Set("Docker-Experimental", "false")
	ctx, cancel := context.WithTimeout(r.Context(), pingTimeout)
	defer cancel()
	switch self := h.localInfo(ctx); {
	case self.LocalNodeState != swarm.LocalNodeStateActive:
		header.Set("Swarm", string(self.LocalNodeState))
	case self.ControlAvailable:
		header.Set("Swarm", "active/manager")
	default:
		header.Set("Swarm", "active/worker")
	}
	if h.engine != nil {
		features, _ := h.engine.ping(ctx) // swarm commands work without the engine
		header.Set("Api-Version", announcedVersion(features.Get("Api-Version")))
		for _, name := range []string{"Builder-Version", "Docker-Experimental"} {
			if value := features.Get(name); value != "" {
				header.Set(name, value)
			}
		}
	}
	fmt.Fprint(w, "OK")
	return nil
}

// engineVersion returns the engine's version, or else a substitute. Traefik always gets the substitute, because it asks
// in every poll: the engine starts programs for each answer, and a busy one would delay every change of a route.
func (h *Handler) engineVersion(r *http.Request) system.VersionResponse {
	if !h.fromTraefik(r) {
		if out, err := getFromEngine[system.VersionResponse](r.Context(), h.engine, "/version", nil); err == nil {
			return out
		}
	}
	return system.VersionResponse{Version: dockerVersion, Os: runtime.GOOS, Arch: runtime.GOARCH, GoVersion: runtime.Version(), GitCommit: version.Commit()}
}

func (h *Handler) getVersion(w http.ResponseWriter, r *http.Request) error {
	out := h.engineVersion(r)
	out.Platform.Name, out.APIVersion = "Skep", announcedVersion(out.APIVersion)
	// Skep's routes accept older versions, but those that it passes to the engine do not.
	if versions.LessThan(out.MinAPIVersion, minAPIVersion) {
		out.MinAPIVersion = minAPIVersion
	}
	out.Components = append(out.Components, system.ComponentVersion{
		Name:    "Skep",
		Version: version.Number,
		Details: map[string]string{"ApiVersion": maxAPIVersion, "MinAPIVersion": minAPIVersion, "GitCommit": version.Commit()},
	})
	return writeJSON(w, http.StatusOK, out)
}

// getInfo returns the engine's info with Skep's swarm section.
func (h *Handler) getInfo(w http.ResponseWriter, r *http.Request) error {
	info := h.localInfo(r.Context())
	var self swarm.NodeDescription
	if info.ControlAvailable {
		var err error
		if self, err = h.addClusterInfo(r.Context(), &info); err != nil {
			info.Error = status.Convert(err).Message()
		}
	}
	// The set of fields depends on the engine's version.
	fields, err := getFromEngine[map[string]json.RawMessage](r.Context(), h.engine, "/info", nil)
	if err == nil && fields != nil {
		var engine struct{ NodeAddr string }
		if info.NodeAddr == "" && json.Unmarshal(fields["Swarm"], &engine) == nil {
			info.NodeAddr = engine.NodeAddr
		}
		if fields["Swarm"], err = marshal(info); err != nil {
			return err
		}
		return writeJSON(w, http.StatusOK, fields)
	}
	out := system.Info{
		ID:                 info.NodeID,
		Name:               self.Hostname,
		ServerVersion:      dockerVersion,
		OSType:             runtime.GOOS,
		Architecture:       self.Platform.Architecture,
		NCPU:               int(self.Resources.NanoCPUs / 1e9),
		MemTotal:           self.Resources.MemoryBytes,
		SystemTime:         time.Now().Format(time.RFC3339Nano),
		IndexServerAddress: "https://index.docker.io/v1/", // older CLIs look up credentials under this key
		Swarm:              info,
	}
	if h.engine != nil {
		out.Warnings = []string{fmt.Sprint("WARNING: ", err)}
	}
	return writeJSON(w, http.StatusOK, out)
}

// localInfo returns what the node knows without a quorum.
func (h *Handler) localInfo(ctx context.Context) swarm.Info {
	self, err := h.local.Status(ctx, &skep.StatusRequest{})
	if err != nil {
		return swarm.Info{LocalNodeState: swarm.LocalNodeStateError, Error: status.Convert(err).Message()}
	}
	info := swarm.Info{NodeID: self.NodeId, ControlAvailable: self.Manager, LocalNodeState: swarm.LocalNodeStatePending}
	info.NodeAddr, _, _ = net.SplitHostPort(self.Addr) // empty on a worker
	switch {
	case self.State == skep.StatusResponse_LOCKED:
		info.LocalNodeState = swarm.LocalNodeStateLocked
	case self.State == skep.StatusResponse_RUNNING || self.Manager:
		info.LocalNodeState = swarm.LocalNodeStateActive
	}
	for _, addr := range self.Managers {
		info.RemoteManagers = append(info.RemoteManagers, swarm.Peer{Addr: addr})
	}
	return info
}

// addClusterInfo completes info on a manager and returns the description of this node.
func (h *Handler) addClusterInfo(ctx context.Context, info *swarm.Info) (self swarm.NodeDescription, err error) {
	c, err := h.clusterWithoutTokens(ctx)
	if err != nil {
		return self, err
	}
	resp, err := h.control.ListNodes(ctx, &api.ListNodesRequest{})
	if err != nil {
		return self, err
	}
	info.Cluster, info.Nodes, info.RemoteManagers = new(convert.Swarm(c).ClusterInfo), len(resp.Nodes), nil
	for _, n := range resp.Nodes {
		if m := n.ManagerStatus; m != nil {
			info.Managers++
			info.RemoteManagers = append(info.RemoteManagers, swarm.Peer{NodeID: n.Id, Addr: m.Addr})
		}
		if n.Id == info.NodeID {
			self = convert.Node(n).Description
		}
	}
	return self, nil
}
