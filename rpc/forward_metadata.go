package rpc

import (
	"context"
	"slices"

	"google.golang.org/grpc/metadata"

	"skep/ca"
	"skep/internal/access/rights"
	"skep/internal/service/logstream"
	"skep/model"
)

// Metadata keys of forwarded requests, as defined by SwarmKit. An anonymous caller is
// forwarded with empty certificate fields so that it is not mistaken for the manager. A
// control socket request has no certificate fields and acts as the manager itself.
const (
	metaRedirect  = "redirect" // address of the forwarding manager
	metaForwarded = "forwarded_cert"
	metaNode      = "forwarded_cert_cn"
	metaOrg       = "forwarded_cert_org"
	metaRole      = "forwarded_cert_ou"
	metaAddr      = "remote_addr"
)

// forwardedIdentity returns the original caller named in md, or direct if there is none.
// direct must be a verified manager.
func forwardedIdentity(md metadata.MD, direct Identity) Identity {
	if first(md, metaForwarded) != "true" {
		return direct
	}
	return Identity{
		NodeID: first(md, metaNode), Org: first(md, metaOrg), Roles: md.Get(metaRole),
		Addr: first(md, metaAddr), Forwarder: direct.NodeID, byManager: direct.byManager,
	}
}

// mentionsForwarding reports whether isForwarded or claimsIdentity holds for a request. Unlike
// them, it needs no copy of the metadata.
func mentionsForwarding(ctx context.Context) bool {
	return slices.ContainsFunc([]string{metaRedirect, metaForwarded, metaNode, metaOrg, metaRole}, func(key string) bool {
		return len(metadata.ValueFromIncomingContext(ctx, key)) > 0
	})
}

// isForwarded reports whether md claims that the request was forwarded.
func isForwarded(md metadata.MD) bool {
	return len(md.Get(metaRedirect)) > 0 || len(md.Get(metaForwarded)) > 0
}

// claimsIdentity reports whether md names an original caller.
func claimsIdentity(md metadata.MD) bool {
	return len(md.Get(metaForwarded))+len(md.Get(metaNode))+len(md.Get(metaOrg))+len(md.Get(metaRole)) > 0
}

func first(md metadata.MD, key string) string {
	if values := md.Get(key); len(values) > 0 {
		return values[0]
	}
	return ""
}

// outgoing returns the context for forwarding a request on behalf of id.
func (s *server) outgoing(ctx context.Context, id Identity) context.Context {
	md := metadata.MD{}
	if in, ok := metadata.FromIncomingContext(ctx); ok {
		for _, key := range []string{ca.VersionMetadata, model.HoldingMetadata, rights.UnattendedKey, logstream.HideCredentialsKey} {
			if values := in.Get(key); len(values) > 0 {
				md.Set(key, values...)
			}
		}
	}
	md.Set(metaRedirect, s.cfg.Addr)
	md.Set(metaAddr, id.Addr)
	if id.user != nil {
		md.Set(rights.MetadataKey, id.user.Encode())
	}
	if id.user.Restricted() {
		// A leader that does not know users must see an anonymous caller, not this manager.
		id = Identity{}
	}
	if !id.Local {
		md.Set(metaForwarded, "true")
		md.Set(metaNode, id.NodeID)
		md.Set(metaOrg, id.Org)
		md.Set(metaRole, id.Roles...)
	}
	return metadata.NewOutgoingContext(ctx, md)
}
