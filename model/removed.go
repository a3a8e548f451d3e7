package model

import (
	"maps"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
)

// ForgetRemovedAfter is how long a tombstone is kept after the node's last certificate expires.
const ForgetRemovedAfter = 7 * 24 * time.Hour

// NewRemovedNode returns the tombstone for a node whose last certificate expires at expiry. With
// a nil expiry it is kept forever.
func NewRemovedNode(nodeID string, expiry *timestamppb.Timestamp) (*api.Resource, error) {
	r, err := state.RemovedNodeResource(nodeID, &skep.RemovedNode{CertificateExpiry: expiry})
	if err != nil {
		return nil, Errorf(Internal, "record removal of node %s: %w", nodeID, err)
	}
	return r, nil
}

// RemovedNodeExpiry returns the certificate expiry in a tombstone, or nil if it is unknown.
// removed is false if r is not a tombstone.
func RemovedNodeExpiry(r *api.Resource) (expiry *timestamppb.Timestamp, removed bool) {
	node, removed := state.RemovedNodeOf(r)
	return node.GetCertificateExpiry(), removed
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
			maps.Copy(revoked, c.GetBlacklistedCertificates())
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
