package rights

import (
	"context"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/model"
	"skep/store"
)

// Caller is an authenticated user. It must not be modified once it is in use.
type Caller struct {
	// UserID is the ID of a stored user. It is empty for a local caller.
	UserID string
	Name   string
	Rights *skep.Rights
	// PlainLabels exempts the labels of proxies from the redaction of the read role.
	PlainLabels bool
	// Expires is when the certificate of a stored user stops working. Only the user's own manager knows it.
	Expires time.Time
}

// Admin returns a local caller who may do everything.
func Admin(name string) *Caller {
	return &Caller{Name: name, Rights: &skep.Rights{Role: skep.Rights_ADMIN}}
}

// ReadSocket returns the caller behind the Docker socket that has the read role. It gets the labels
// of proxies unredacted, because they hold password hashes.
func ReadSocket() *Caller {
	return &Caller{Name: "read socket", Rights: &skep.Rights{Role: skep.Rights_READ}, PlainLabels: true}
}

type callerKey struct{}

// With returns a context that carries c.
func With(ctx context.Context, c *Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// From returns the caller that ctx carries, or nil.
func From(ctx context.Context) *Caller {
	c, _ := ctx.Value(callerKey{}).(*Caller)
	return c
}

// Role returns the role of c. A nil caller is an admin.
func (c *Caller) Role() skep.Rights_Role {
	if c == nil {
		return skep.Rights_ADMIN
	}
	return c.Rights.GetRole()
}

// Restricted reports whether there is anything that c may not do.
func (c *Caller) Restricted() bool { return c.Role() != skep.Rights_ADMIN }

// Deploys reports whether stack is one of the stacks named in the rights of c.
func (c *Caller) Deploys(stack string) bool {
	return c != nil && stack != "" && slices.Contains(c.Rights.GetStacks(), stack)
}

// MayName reports whether name starts as the names in one of the stacks of c do.
func (c *Caller) MayName(name string) bool {
	return c != nil && slices.ContainsFunc(c.Rights.GetStacks(), func(stack string) bool {
		return strings.HasPrefix(name, stack+"_")
	})
}

// Subject is the part of an object that decides who sees it.
type Subject struct {
	Kind        store.Kind
	Name, Stack string
}

// SubjectOf describes o. A task belongs to the stack that its service had when it was allocated.
func SubjectOf(o store.Object) Subject {
	var a *api.Annotations
	switch o := o.(type) {
	case *api.Service:
		a = o.GetSpec().GetAnnotations()
	case *api.Task:
		a = o.GetServiceAnnotations()
	case *api.Network:
		a = o.GetSpec().GetAnnotations()
	case *api.Secret:
		a = o.GetSpec().GetAnnotations()
	case *api.Config:
		a = o.GetSpec().GetAnnotations()
	}
	return Subject{Kind: store.KindOf(o), Name: a.GetName(), Stack: a.GetLabels()[model.StackLabel]}
}

// Sees reports whether c may know of an object. Resources hold users, tokens and logins.
func (c *Caller) Sees(s Subject) bool {
	switch c.Role() {
	case skep.Rights_ADMIN:
		return true
	case skep.Rights_READ:
		return s.Kind != store.KindResource && s.Kind != store.KindExtension
	case skep.Rights_DEPLOY:
		shared := s.Kind == store.KindNetwork && slices.Contains(c.Rights.GetGrants().GetNetworks(), s.Name)
		return shared || s.Kind == store.KindNode || s.Kind == store.KindCluster || c.Deploys(s.Stack)
	}
	return false
}
