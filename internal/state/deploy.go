package state

import (
	"crypto/sha256"
	"fmt"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"skep/api"
	"skep/api/skep"
)

// DeployID returns the ID of the resource that stores a deploy. Clients choose id, so it is hashed together
// with the stack.
func DeployID(stack, id string) string { return hashedID(DeployKind, stack, id) }

// DeployOf returns the deploy that r stores, and false if r is nil or stores none.
func DeployOf(r *api.Resource) (*skep.StackDeploy, bool) {
	return payloadOf[*skep.StackDeploy](r, DeployKind)
}

// DeployResource returns the resource that stores d.
func DeployResource(d *skep.StackDeploy) (*api.Resource, error) {
	id := DeployID(d.GetStack(), d.GetId())
	return resourceWith(DeployKind, id, id, d)
}

// DeployPieceID returns the ID of one piece of a deploy's files. The pieces are numbered from 0.
func DeployPieceID(d *skep.StackDeploy, piece uint32) string {
	return fmt.Sprintf("%s.%d", hashedID(DeployFilesKind, d.GetStack(), d.GetId()), piece)
}

// DeployPieceOf returns the bytes that r stores, and false if r is nil or stores none.
func DeployPieceOf(r *api.Resource) ([]byte, bool) {
	piece, ok := payloadOf[*wrapperspb.BytesValue](r, DeployFilesKind)
	return piece.GetValue(), ok
}

// DeployPieceResource returns the resource that stores a piece of a deploy's files.
func DeployPieceResource(id string, data []byte) (*api.Resource, error) {
	return resourceWith(DeployFilesKind, id, id, wrapperspb.Bytes(data))
}

// ReturnPointID returns the ID of the resource that stores the return point of a stack's service.
func ReturnPointID(stack, service string) string { return hashedID(DeployReturnKind, stack, service) }

// ReturnPointOf returns the return point that r stores, and false if r is nil or stores none.
func ReturnPointOf(r *api.Resource) (*skep.ReturnPoint, bool) {
	return payloadOf[*skep.ReturnPoint](r, DeployReturnKind)
}

// ReturnPointResource returns the resource that stores p.
func ReturnPointResource(p *skep.ReturnPoint) (*api.Resource, error) {
	id := ReturnPointID(p.GetStack(), p.GetService())
	return resourceWith(DeployReturnKind, id, id, p)
}

func hashedID(kind, stack, name string) string {
	return fmt.Sprintf("%s.%.12x", kind, sha256.Sum256(fmt.Appendf(nil, "%q %q", stack, name)))
}

// DataRollbackID returns the ID of the resource that stores the rollback of a stack with its data.
func DataRollbackID(stack string) string { return hashedID(DataRollbackKind, stack, "") }

// DataRollbackOf returns the rollback that r stores, and false if r is nil or stores none.
func DataRollbackOf(r *api.Resource) (*skep.DataRollback, bool) {
	return payloadOf[*skep.DataRollback](r, DataRollbackKind)
}

// DataRollbackResource returns the resource that stores b.
func DataRollbackResource(b *skep.DataRollback) (*api.Resource, error) {
	id := DataRollbackID(b.GetStack())
	return resourceWith(DataRollbackKind, id, id, b)
}

// UpdateAuthor is the user in the revisions, deploys and audit entries of an unattended update. No stored user can have this name.
const UpdateAuthor = "automatic update"

// UnattendedUpdateID returns the ID of the resource that stores the unattended update of a stack.
func UnattendedUpdateID(stack string) string { return hashedID(UnattendedUpdateKind, stack, "") }

// UnattendedUpdateOf returns the update that r stores, and false if r is nil or stores none.
func UnattendedUpdateOf(r *api.Resource) (*skep.UnattendedUpdate, bool) {
	return payloadOf[*skep.UnattendedUpdate](r, UnattendedUpdateKind)
}

// UnattendedUpdateResource returns the resource that stores u.
func UnattendedUpdateResource(u *skep.UnattendedUpdate) (*api.Resource, error) {
	id := UnattendedUpdateID(u.GetStack())
	return resourceWith(UnattendedUpdateKind, id, id, u)
}
