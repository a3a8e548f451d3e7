package state

import (
	"crypto/sha256"
	"fmt"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"skep/api"
	"skep/api/skep"
)

// StackHistoryID returns the ID of the resource that lists a stack's revisions.
func StackHistoryID(stack string) string {
	return fmt.Sprintf("%s.%.12x", StackHistoryKind, sha256.Sum256([]byte(stack)))
}

// StackHistoryOf returns the revisions that r stores, or nil if r is nil, invalid or of another kind.
func StackHistoryOf(r *api.Resource) *skep.StackRevisions {
	history, _ := payloadOf[*skep.StackRevisions](r, StackHistoryKind)
	return history
}

// NewStackHistory returns the resource that stores a stack's revisions.
func NewStackHistory(history *skep.StackRevisions) (*api.Resource, error) {
	id := StackHistoryID(history.GetStack())
	return resourceWith(StackHistoryKind, id, id, history)
}

// StackPieceID returns the ID of one piece of a revision's content. The pieces are numbered from 0,
// and together form a skep.StackContent compressed with gzip.
func StackPieceID(stack string, revision uint64, piece int) string {
	return fmt.Sprintf("%s.%.12x.%d.%d", StackContentKind, sha256.Sum256([]byte(stack)), revision, piece)
}

// StackPieceOf returns the bytes that r stores, or nil if r is nil, invalid or of another kind.
func StackPieceOf(r *api.Resource) []byte {
	piece, _ := payloadOf[*wrapperspb.BytesValue](r, StackContentKind)
	return piece.GetValue()
}

// NewStackPiece returns the resource that stores a piece of a revision's content.
func NewStackPiece(id string, data []byte) (*api.Resource, error) {
	return resourceWith(StackContentKind, id, id, wrapperspb.Bytes(data))
}
