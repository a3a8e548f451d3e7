package rights

import (
	"fmt"

	"skep/api/skep"
	"skep/model"
)

// Audience is the rule of a gRPC method or Docker route: who may call it. Admins may call all.
type Audience uint8

const (
	// Unlisted is the zero value. It is enforced like Admins, and tests reject it.
	Unlisted Audience = iota
	// Admins admits no other role.
	Admins
	// Readers admits the read role.
	Readers
	// Deployers admits the deploy role.
	Deployers
	// Executors admits the deploy role with the exec grant.
	Executors
	// Everyone admits all roles.
	Everyone
)

// Admit returns a Denied error unless c belongs to the audience of action.
func (c *Caller) Admit(audience Audience, action string) error {
	role := c.Role()
	reads, deploys := role == skep.Rights_READ, role == skep.Rights_DEPLOY
	admitted, needs := false, "the admin role"
	switch audience {
	case Readers:
		admitted, needs = reads, "the read or admin role"
	case Deployers:
		admitted, needs = deploys, "the deploy or admin role"
	case Executors:
		if deploys && !c.Rights.GetGrants().GetExec() {
			return c.Require(fmt.Sprintf("%.200s", action), Grant{Kind: ExecGrant})
		}
		admitted, needs = deploys, "the admin role, or the deploy role with --allow-exec"
	case Everyone:
		admitted, needs = reads || deploys, "a role"
	case Unlisted, Admins:
	}
	if admitted || role == skep.Rights_ADMIN {
		return nil
	}
	return c.Deny("%.200s needs %s", action, needs)
}

// Deny returns a Denied error that names c and its role, followed by the reason.
func (c *Caller) Deny(format string, args ...any) error {
	return model.Errorf(model.Denied, "denied for %.80s (%s role): "+format,
		append([]any{c.Name, RoleName(c.Role())}, args...)...)
}
