package dockerapi

import (
	"cmp"
	"context"
	"net/http"
	"strconv"

	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/ca"
	"skep/internal/access/rights"
	"skep/internal/engine/convert"
)

func (h *Handler) cluster(ctx context.Context) (*api.Cluster, error) {
	resp, err := h.control.ListClusters(ctx, &api.ListClustersRequest{})
	if err != nil {
		return nil, err
	}
	if len(resp.Clusters) == 0 {
		return nil, errorf(http.StatusServiceUnavailable, "the swarm is still being initialized; try again")
	}
	return resp.Clusters[0], nil
}

// clusterWithoutTokens is for routes that do not show the join tokens. For an admin it calls as the node, so
// that the audit log does not say that the admin has received them.
func (h *Handler) clusterWithoutTokens(ctx context.Context) (*api.Cluster, error) {
	if !rights.From(ctx).Restricted() {
		ctx = rights.With(ctx, nil)
	}
	c, err := h.cluster(ctx)
	if root := c.GetRootCa(); root != nil {
		root.JoinTokens = nil
	}
	return c, err
}

func (h *Handler) inspectSwarm(w http.ResponseWriter, r *http.Request) error {
	c, err := h.cluster(r.Context())
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, convert.Swarm(c))
}

func (h *Handler) updateSwarm(_ http.ResponseWriter, r *http.Request) error {
	body, base, err := decodeUpdate[swarm.Spec](r)
	if err != nil {
		return err
	}
	rotation := &api.KeyRotation{}
	for name, field := range map[string]*bool{
		"rotateWorkerToken":      &rotation.WorkerJoinToken,
		"rotateManagerToken":     &rotation.ManagerJoinToken,
		"rotateManagerUnlockKey": &rotation.ManagerUnlockKey,
	} {
		if *field, err = strconv.ParseBool(cmp.Or(r.URL.Query().Get(name), "false")); err != nil {
			return invalid("invalid value for %s: use true or false", name)
		}
	}
	old, err := h.clusterWithoutTokens(r.Context())
	if err != nil {
		return err
	}
	spec, err := convert.ParseSwarmUpdate(old.Spec, body)
	if err != nil {
		return err
	}
	_, err = h.control.UpdateCluster(r.Context(), &api.UpdateClusterRequest{ClusterId: old.Id, ClusterVersion: base, Spec: spec, Rotation: rotation})
	return err
}

func (h *Handler) getUnlockKey(w http.ResponseWriter, r *http.Request) error {
	resp, err := api.NewCAClient(h.conn).GetUnlockKey(r.Context(), &api.GetUnlockKeyRequest{})
	if err != nil {
		return err
	}
	var out swarm.UnlockKeyResponse
	if len(resp.UnlockKey) > 0 {
		key, err := ca.UnlockKeyOf(resp.UnlockKey)
		if err != nil {
			return err
		}
		out.UnlockKey = key.Reveal()
	}
	return writeJSON(w, http.StatusOK, out)
}

func (h *Handler) unlockSwarm(_ http.ResponseWriter, r *http.Request) error {
	body, err := decode[swarm.UnlockRequest](r)
	if err != nil {
		return err
	}
	if _, err := ca.ParseUnlockKey(body.UnlockKey); err != nil {
		return invalid("%v", err)
	}
	_, err = h.local.Unlock(r.Context(), &skep.UnlockRequest{UnlockKey: body.UnlockKey})
	switch s := status.Convert(err); s.Code() {
	case codes.InvalidArgument:
		return errorf(http.StatusUnauthorized, "%s", s.Message())
	case codes.FailedPrecondition:
		return errorf(http.StatusConflict, "swarm is not locked")
	}
	return err
}

// alreadyInSwarm is the phrase that provisioning scripts look for.
const alreadyInSwarm = "This node is already part of a swarm."

func refuseInit(http.ResponseWriter, *http.Request) error {
	return errorf(http.StatusServiceUnavailable, "%s To recover from a lost quorum, restart swarmd with --force-new-cluster.", alreadyInSwarm)
}

func refuseJoin(http.ResponseWriter, *http.Request) error {
	return errorf(http.StatusServiceUnavailable, `%s To join another one, run "swarmctl cluster leave" and start swarmd with --join-addr and --join-token-file.`, alreadyInSwarm)
}

func refuseLeave(http.ResponseWriter, *http.Request) error {
	return errorf(http.StatusServiceUnavailable, `swarmd manages this node's membership. Run "swarmctl cluster leave" instead.`)
}
