package guard

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/images/logins"
	"skep/internal/images/registry"
	"skep/internal/state"
	"skep/store"
)

// missingLogin returns the scope of the stored login that image would use without a grant, or "".
func missingLogin(c *rights.Caller, s *store.Snapshot, image string) string {
	scope, stored := logins.ScopeFor(s, image)
	if !stored || rights.MayPull(c.Rights.GetGrants(), image) {
		return ""
	}
	return scope
}

func checkLogin(c *rights.Caller, s *store.Snapshot, image string) error {
	if foreignImage(c, s, image) {
		return c.Deny("image %.300s is not a shipped image of the user's stacks", image)
	}
	if scope := missingLogin(c, s, image); scope != "" {
		return c.Require(fmt.Sprintf("image %.300s", image), rights.Grant{Kind: rights.RegistryGrant, Value: scope})
	}
	return nil
}

// sentLogins holds the registry logins in a request. Handlers write only after they have received it all.
type sentLogins []registry.Login

func (sent *sentLogins) note(request proto.Message) {
	var spec *api.ServiceSpec
	switch r := request.(type) {
	case *api.UpdateServiceRequest:
		spec = r.GetSpec()
	case *skep.PreviewUpdateRequest:
		spec = r.GetSpec()
	case *skep.StackPart:
		spec = r.GetService().GetSpec()
	}
	if options := spec.GetTask().GetContainer().GetPullOptions(); options != nil {
		login, _ := registry.ParseLogin(options.GetRegistryAuth())
		*sent = append(*sent, login)
	}
}

// check refuses to pull another repository with the login that a service has kept, which may be an admin's.
func (sent *sentLogins) check(c *rights.Caller, change store.Change) error {
	old, _ := change.Old.(*api.Service)
	next, _ := change.New.(*api.Service)
	login, given := logins.OwnLogin(next)
	if old == nil || !given || slices.Contains(*sent, login) {
		return nil
	}
	image := next.GetSpec().GetTask().GetContainer().GetImage()
	repository, before := state.RepositoryOf(image), old.GetSpec().GetTask().GetContainer().GetImage()
	if repository == state.RepositoryOf(before) || rights.MayPull(c.Rights.GetGrants(), image) {
		return nil
	}
	return c.Require("task.container.image would use the service's registry login for another repository: without "+
		"your own login (--with-registry-auth), it", rights.Grant{Kind: rights.RegistryGrant, Value: repository})
}
