package rpc

import (
	"fmt"
	"strings"
	"sync/atomic"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"skep/api"
	"skep/internal/access/featuregate"
)

// method holds the authorization rule and route of an RPC method.
type method struct {
	full          string // "/docker.swarmkit.v1.Control/GetNode"
	service, name string
	open          bool     // callable without a certificate
	roles         []string // allowed roles, unless open
	route         Route

	serverStreams, clientStreams bool
	emptyRequest                 proto.Message // read-only

	series atomic.Pointer[series] // created on first use
}

// methodsOf reads the rule of each method of a service from its descriptor and
// its route from the table.
func methodsOf(service string) ([]*method, error) {
	found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service))
	if err != nil {
		return nil, fmt.Errorf("serve %s: its descriptor is not linked in: %w", service, err)
	}
	desc, ok := found.(protoreflect.ServiceDescriptor)
	if !ok {
		return nil, fmt.Errorf("serve %s: not a service", service)
	}
	var methods []*method
	for i := range desc.Methods().Len() {
		md := desc.Methods().Get(i)
		m := &method{full: "/" + service + "/" + string(md.Name()), service: service, name: string(md.Name())}
		rule, ok := proto.GetExtension(md.Options(), api.E_TlsAuthorization).(*api.TLSAuthorization)
		if !ok || rule == nil || (!rule.GetInsecure() && len(rule.GetRoles()) == 0) {
			return nil, fmt.Errorf("serve %s: no authorization rule: add the tls_authorization option", m.full)
		}
		m.open, m.roles = rule.GetInsecure(), rule.GetRoles()
		if m.route = Route(featuregate.RPCOf(m.full).Route); m.route == 0 {
			return nil, fmt.Errorf("serve %s: no route: give it a row in internal/access/featuregate", m.full)
		}
		m.serverStreams, m.clientStreams = md.IsStreamingServer(), md.IsStreamingClient()
		m.emptyRequest = dynamicpb.NewMessage(md.Input())
		methods = append(methods, m)
	}
	return methods, nil
}

// splitMethod splits "/service/method".
func splitMethod(full string) (service, name string) {
	service, name, _ = strings.Cut(strings.TrimPrefix(full, "/"), "/")
	return service, name
}
