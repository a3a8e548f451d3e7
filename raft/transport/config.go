package transport

import (
	"context"
	"errors"
	"hash/crc32"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"skep/api"
	"skep/api/skep"
	"skep/ca"
)

const (
	// MaxChunk is the maximum size of a snapshot chunk, in bytes.
	MaxChunk = 1 << 20
	// maxMessage is gRPC's receive limit minus a margin for encoding overhead.
	maxMessage = 4<<20 - 64<<10

	// batchBytes is the target batch size. A heartbeat waits for at most one batch.
	batchBytes = 64 << 10
	// Queue limits. Raft keeps up to 64 MiB in flight per member. Queued messages share
	// their entries with the log.
	queueMessages = 8192
	queueBytes    = 64 << 20
	queueHashes   = 16
	// watermarkBytes is the approximate encoded size of a skep.Had.
	watermarkBytes = 32

	// minTimeout is the minimum acknowledgement timeout: the default election timeout.
	minTimeout = 800 * time.Millisecond
	// checkInterval is the time between requests for an acknowledgement on a connection that
	// carries little or nothing. Each one wakes both managers.
	checkInterval = minTimeout / 2
	// minBandwidth is the slowest supported link, 1 Mbit/s, in bytes per second.
	minBandwidth = 128 << 10
)

// Host is the local raft member. Its methods must not block.
type Host interface {
	// ReportUnreachable reports that messages to a member were lost.
	ReportUnreachable(id uint64)
	// ReportGone reports that a member's process has exited.
	ReportGone(id uint64)
	// ReportReachable is called on connecting to a member and on each acknowledgement.
	ReportReachable(id uint64)
	// ReportSnapshot reports the result of sending a MsgSnap.
	ReportSnapshot(id uint64, ok bool)
	// OpenSnapshot opens a snapshot at index or later. The transport closes it.
	OpenSnapshot(to, index uint64) (*Outgoing, error)
	// Removed reports that a peer rejected this member as removed.
	Removed()
	// Learner is never called. It remains for compatibility.
	Learner(id uint64) bool
	// Had returns the watermarks: the term and index that each member is known to have
	// persisted.
	Had() []*skep.Had
	// Told delivers a peer's watermarks on connecting, before ReportReachable.
	Told(id uint64, had []*skep.Had)
}

// Outgoing is a snapshot to send.
type Outgoing struct {
	// ID identifies the content: equal IDs mean equal bytes.
	ID string
	// Meta is the index, the term and the configuration as of the snapshot.
	Meta *raftpb.SnapshotMetadata
	// Members and Removed are the group as of the snapshot.
	Members []*api.RaftMember
	Removed []uint64
	// Size is the length of State in bytes, or 0 if unknown.
	Size uint64
	// State is the serialized state. The transport seeks to resume a transfer.
	State io.ReadSeekCloser
}

// Header describes a snapshot to its receiver before the data is sent.
type Header struct {
	// ID, Size, Members and Removed come from the sender's Outgoing.
	ID      string
	Size    uint64
	Members []*api.RaftMember
	Removed []uint64
}

// Config configures a Transport.
type Config struct {
	// Self and Host identify the local member. Set them here or with Bind.
	Self uint64
	Host Host
	// Addr is the address announced to peers. It is optional.
	Addr string
	// Elsewhere returns extra addresses to try for members that have moved. It is optional.
	Elsewhere func() []string
	// Build, if set, is sent to each peer on connecting.
	Build *skep.Build
	// Admit, if set, returns an error if a peer's messages are refused. The transport then keeps no connection to it,
	// so that it counts as unreachable.
	Admit func(nodeID string) error
	// Dial returns a lazy connection that uses this manager's certificate. It is required.
	Dial func(addr string) (*grpc.ClientConn, error)
	// Connect opens a plain connection to check whether a peer's process has exited. If
	// nil, the check is skipped.
	Connect func(ctx context.Context, network, addr string) (net.Conn, error)
	// NodeID identifies a connection's peer. Default: the node ID in its certificate.
	NodeID func(credentials.AuthInfo) string
	// StockSnapshot returns the state at index as an encoded api.Snapshot. If nil,
	// snapshots cannot be sent to stock managers.
	StockSnapshot func(index uint64) (io.ReadCloser, error)
	// Log receives connection events. Default: discarded.
	Log *slog.Logger
	// Metrics is where metrics are registered while Run runs. Default: none.
	Metrics prometheus.Registerer
}

func (c Config) withDefaults() (Config, error) {
	if c.Dial == nil {
		return c, errors.New("raft transport: Config.Dial is missing")
	}
	if c.NodeID == nil {
		c.NodeID = certificateNodeID
	}
	if c.Admit == nil {
		c.Admit = func(string) error { return nil }
	}
	if c.Elsewhere == nil {
		c.Elsewhere = func() []string { return nil }
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	return c, nil
}

// certificateNodeID returns the node ID in the peer's certificate, or "".
func certificateNodeID(auth credentials.AuthInfo) string {
	p, _ := auth.(ca.Peer)
	return p.NodeID
}

// Sum updates a CRC-32C checksum. The initial value is 0.
func Sum(sum uint32, p []byte) uint32 {
	return crc32.Update(sum, crc32.MakeTable(crc32.Castagnoli), p)
}
