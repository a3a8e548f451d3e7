package model

import (
	"time"

	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
)

const (
	// RemovedNodeKind is the extension name and resource kind of removed-node tombstones. A tombstone
	// has the node's ID.
	RemovedNodeKind = state.RemovedNodeKind
	// ForgetRemovedAfter is how long a tombstone is kept after the node's last certificate expires.
	ForgetRemovedAfter = 7 * 24 * time.Hour
)

// InternalKind reports whether a resource kind is reserved by Skep and therefore read-only for
// users.
func InternalKind(kind string) bool { return state.Reserved(kind) }

// NewRemovedNode returns the tombstone for a node whose last certificate expires at expiry. With
// a nil expiry it is kept forever.
func NewRemovedNode(nodeID string, expiry *timestamppb.Timestamp) (*api.Resource, error) {
	payload, err := anypb.New(&skep.RemovedNode{CertificateExpiry: expiry})
	if err != nil {
		return nil, Errorf(Internal, "record removal of node %s: %w", nodeID, err)
	}
	return &api.Resource{Id: nodeID, Annotations: &api.Annotations{Name: nodeID}, Kind: RemovedNodeKind, Payload: payload}, nil
}

// RemovedNodeExpiry returns the certificate expiry in a tombstone, or nil if it is unknown.
// removed is false if r is not a tombstone.
func RemovedNodeExpiry(r *api.Resource) (expiry *timestamppb.Timestamp, removed bool) {
	if r.GetKind() != RemovedNodeKind {
		return nil, false
	}
	var node skep.RemovedNode
	if err := r.GetPayload().UnmarshalTo(&node); err != nil {
		return nil, true
	}
	return node.GetCertificateExpiry(), true
}

// WithRemovedNodes returns c with the tombstones in resources added to BlacklistedCertificates,
// where SwarmKit clients expect them. It does not modify c.
func WithRemovedNodes(c *api.Cluster, resources func(yield func(*api.Resource) bool)) *api.Cluster {
	var revoked map[string]*api.BlacklistedCertificate
	for r := range resources {
		expiry, removed := RemovedNodeExpiry(r)
		if !removed {
			continue
		}
		if revoked == nil {
			revoked = make(map[string]*api.BlacklistedCertificate)
			for cn, b := range c.GetBlacklistedCertificates() {
				revoked[cn] = b
			}
		}
		revoked[r.GetId()] = &api.BlacklistedCertificate{Expiry: expiry}
	}
	if revoked == nil {
		return c
	}
	c = Shallow(c)
	c.BlacklistedCertificates = revoked
	return c
}
