package gossip

import (
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api/networkdb"
)

// tombstoneTTL is how long a relay remembers that a node left a network, so that a
// stale message cannot add it back. Engines use 30 minutes.
const tombstoneTTL = time.Hour

// maxEntries and maxKeyLen bound the memory that a faulty engine can consume, and keep
// the state below memberlist's 20 MiB limit. Engines learn dropped entries from each
// other.
const maxEntries, maxKeyLen = 1 << 17, 128

// relay tracks which engine is on which network and shares that with its peers.
type relay struct {
	name string

	mu      sync.Mutex
	clock   uint64 // highest Lamport time seen
	entries map[membership]entry
}

// entry is the latest known state of a membership.
type entry struct {
	*networkdb.NetworkEntry
	received time.Time
}

// membership identifies a node on a network.
type membership struct{ node, network string }

func newRelay(name string) *relay {
	return &relay{name: name, entries: map[membership]entry{}}
}

// record stores e if it is newer than the known entry. It drops a leave for an unknown
// membership, which would otherwise circulate forever.
func (r *relay) record(e *networkdb.NetworkEntry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.clock = max(r.clock, e.GetLamportTime())
	at := membership{e.GetNodeName(), e.GetNetworkId()}
	known, ok := r.entries[at]
	if ok && known.GetLamportTime() < e.GetLamportTime() ||
		!ok && !e.GetLeaving() && len(r.entries) < maxEntries && len(at.node)+len(at.network) <= maxKeyLen {
		r.entries[at] = entry{e, time.Now()}
	}
}

// prune drops expired tombstones and the entries of nodes that are not in members.
func (r *relay) prune(members map[string]bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for at, e := range r.entries {
		if !members[at.node] || e.GetLeaving() && time.Since(e.received) > tombstoneTTL {
			delete(r.entries, at)
		}
	}
}

// state encodes all entries as a push/pull message.
func (r *relay) state() []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := &networkdb.PushPull{LamportTime: r.clock + 1, NodeName: r.name}
	for _, e := range r.entries {
		all.Networks = append(all.Networks, e.NetworkEntry)
	}
	return pack(networkdb.Message_PUSH_PULL, all)
}

// handle processes a message and returns the recipient and payload of the reply, if
// any.
func (r *relay) handle(data []byte) (to string, reply []byte) {
	var m networkdb.Message
	if decode(data, &m) != nil {
		return "", nil // malformed, or from a newer version
	}
	switch m.GetType() {
	case networkdb.Message_COMPOUND:
		var all networkdb.Compound
		if decode(m.GetData(), &all) == nil {
			for _, part := range all.GetMessages() {
				var one networkdb.Message
				if decode(part.GetPayload(), &one) == nil {
					r.learn(&one)
				}
			}
		}
	case networkdb.Message_BULK_SYNC:
		var sync networkdb.BulkSync
		if decode(m.GetData(), &sync) == nil && sync.GetUnsolicited() {
			// The sender blocks for up to 30 seconds until it gets a reply. Since Docker 29.6,
			// it counts only a reply whose time is later than that of its request.
			return sync.GetNodeName(), pack(networkdb.Message_BULK_SYNC, &networkdb.BulkSync{
				LamportTime: sync.GetLamportTime() + 1, NodeName: r.name, Networks: sync.GetNetworks()})
		}
	default:
		r.learn(&m)
	}
	return "", nil
}

// learn records the network memberships in m.
func (r *relay) learn(m *networkdb.Message) {
	switch m.GetType() {
	case networkdb.Message_NETWORK_EVENT:
		var e networkdb.NetworkEvent
		if decode(m.GetData(), &e) == nil {
			r.record(&networkdb.NetworkEntry{NetworkId: e.GetNetworkId(), NodeName: e.GetNodeName(),
				LamportTime: e.GetLamportTime(), Leaving: e.GetType() == networkdb.NetworkEvent_LEAVE})
		}
	case networkdb.Message_PUSH_PULL:
		var all networkdb.PushPull
		if decode(m.GetData(), &all) == nil {
			for _, e := range all.GetNetworks() {
				r.record(e)
			}
		}
	}
}

// decode discards unknown fields, which would otherwise be stored and relayed.
func decode(data []byte, m proto.Message) error {
	return proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(data, m)
}

// pack encodes m in a message envelope.
func pack(kind networkdb.Message_Type, m proto.Message) []byte {
	data, err := proto.Marshal(m)
	if err == nil {
		data, err = proto.Marshal(&networkdb.Message{Type: kind, Data: data})
	}
	if err != nil { // only for invalid UTF-8, which decode rejects
		return nil
	}
	return data
}
