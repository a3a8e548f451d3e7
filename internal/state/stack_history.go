package state

import (
	"crypto/sha256"
	"fmt"

	"google.golang.org/protobuf/types/known/anypb"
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
	history := &skep.StackRevisions{}
	if r.GetKind() != StackHistoryKind || r.GetPayload().UnmarshalTo(history) != nil {
		return nil
	}
	return history
}

// NewStackHistory returns the resource that stores a stack's revisions.
func NewStackHistory(history *skep.StackRevisions) (*api.Resource, error) {
	id := StackHistoryID(history.GetStack())
	payload, err := anypb.New(history)
	return &api.Resource{Id: id, Kind: StackHistoryKind, Annotations: &api.Annotations{Name: id}, Payload: payload}, err
}

// StackPieceID returns the ID of one piece of a revision's content. The pieces are numbered from 0,
// and together form a skep.StackContent compressed with gzip.
func StackPieceID(stack string, revision uint64, piece int) string {
	return fmt.Sprintf("%s.%.12x.%d.%d", StackContentKind, sha256.Sum256([]byte(stack)), revision, piece)
}

// StackPieceOf returns the bytes that r stores, or nil if r is nil, invalid or of another kind.
func StackPieceOf(r *api.Resource) []byte {
	piece := &wrapperspb.BytesValue{}
	if r.GetKind() != StackContentKind || r.GetPayload().UnmarshalTo(piece) != nil {
		return nil
	}
	return piece.GetValue()
}

// NewStackPiece returns the resource that stores a piece of a revision's content.
func NewStackPiece(id string, data []byte) (*api.Resource, error) {
	payload, err := anypb.New(wrapperspb.Bytes(data))
	return &api.Resource{Id: id, Kind: StackContentKind, Annotations: &api.Annotations{Name: id}, Payload: payload}, err
}
