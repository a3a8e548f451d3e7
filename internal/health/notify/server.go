package notify

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

const (
	// MaxURL is the size limit of a URL, in bytes.
	MaxURL                     = 4 << 10
	maxReceivers               = 10
	minHeartbeat, maxHeartbeat = time.Minute, 24 * time.Hour
)

// Config configures a Server. All fields but Dial are required.
type Config struct {
	Store *store.Store
	// Health returns the current health report.
	Health func(context.Context) *skep.ClusterHealthResponse
	Dial   func(ctx context.Context, network, addr string) (net.Conn, error)
	// Now supplies the times in messages. Delays use the monotonic clock.
	Now func() time.Time
	Log *slog.Logger
}

// Server implements skep.v1.Notifications, and sends the notifications while Run is running.
type Server struct {
	skep.UnimplementedNotificationsServer
	cfg    Config
	client *http.Client

	mu sync.Mutex
	// failures holds the error of each receiver's latest delivery, by name. It is nil after a success.
	failures map[string]error
}

// New returns a Server.
func New(cfg Config) *Server {
	return &Server{cfg: cfg, failures: map[string]error{}, client: &http.Client{
		Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, DialContext: cfg.Dial, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Timeout:       sendTimeout,
	}}
}

// AddReceiver stores a receiver, or replaces the settings of one.
func (s *Server) AddReceiver(ctx context.Context, r *skep.AddReceiverRequest) (*skep.AddReceiverResponse, error) {
	if err := checkRequest(r); err != nil {
		return nil, err
	}
	id, response := rand.Text(), &skep.AddReceiverResponse{}
	err := s.cfg.Store.Update(ctx, func(tx *store.Tx) error {
		stored := &skep.StoredReceiver{
			Id: id, Url: r.Url, Progress: &skep.ReceiverProgress{},
			Receiver: &skep.Receiver{Name: r.Name, Format: r.Format, Heartbeat: r.Heartbeat},
		}
		old, err := find(tx.Snapshot, r.Name)
		switch response.Replaced = err == nil; {
		case response.Replaced && (old.Receiver.GetHeartbeat() == nil) != (r.Heartbeat == nil):
			return model.Errorf(model.Precondition,
				"receiver %s cannot change between messages and heartbeats: remove it, or use another name", r.Name)
		case response.Replaced:
			stored.Id, stored.Progress = old.Id, old.Progress
		case len(all(tx.Snapshot)) >= maxReceivers:
			return model.Errorf(model.Exhausted,
				"the swarm has the maximum of %d receivers: remove one with 'swarmctl notify rm'", maxReceivers)
		}
		response.Warning = formatAdvice(stored)
		return collection.Receivers().Put(tx, stored)
	})
	if err != nil {
		return nil, err
	}
	return response, nil
}

func checkRequest(r *skep.AddReceiverRequest) error {
	if err := model.CheckName("receiver", r.GetName()); err != nil {
		return err
	}
	u, err := url.Parse(r.Url) // the error would quote the URL
	isWeb := err == nil && slices.Contains([]string{"http", "https"}, u.Scheme) && u.Hostname() != ""
	switch interval := r.Heartbeat.AsDuration(); {
	case err != nil && strings.Contains(r.Url, "@"):
		return model.Errorf(model.Invalid,
			"invalid URL: percent-encode the special characters of a user or password, such as %%23 for # and %%2F for /")
	case !isWeb || len(r.Url) > MaxURL || strings.Contains(r.Url, " "):
		return model.Errorf(model.Invalid, "invalid URL: give one http or https URL of at most %d bytes", MaxURL)
	case skep.Receiver_Format_name[int32(r.Format)] == "":
		return model.Errorf(model.Invalid, "unknown format %d: upgrade swarmd on the managers", r.Format)
	case r.Heartbeat != nil && (interval < minHeartbeat || interval > maxHeartbeat):
		return model.Errorf(model.Invalid, "invalid heartbeat interval %v: it must be from 1m to 24h", interval)
	}
	return nil
}

// RemoveReceiver removes a receiver.
func (s *Server) RemoveReceiver(
	ctx context.Context, r *skep.RemoveReceiverRequest,
) (*skep.RemoveReceiverResponse, error) {
	err := s.cfg.Store.Update(ctx, func(tx *store.Tx) error {
		if _, err := find(tx.Snapshot, r.GetName()); err != nil {
			return err
		}
		return tx.Remove(store.KindResource, state.ReceiverID(r.Name))
	})
	if err != nil {
		return nil, err
	}
	return &skep.RemoveReceiverResponse{}, nil
}

// ListReceivers lists the receivers without their URLs.
func (s *Server) ListReceivers(context.Context, *skep.ListReceiversRequest) (*skep.ListReceiversResponse, error) {
	return &skep.ListReceiversResponse{Receivers: s.Receivers()}, nil
}

// Receivers returns the receivers and their status. Only the leader knows their errors.
func (s *Server) Receivers() []*skep.Receiver {
	var receivers []*skep.Receiver
	stored := all(s.cfg.Store.Read())
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range stored {
		r.Receiver.Waiting = uint32(len(r.Progress.GetQueue()))
		r.Receiver.Shortened, r.Receiver.Dropped = r.Progress.GetShortened(), r.Progress.GetDropped()
		if err := s.failures[r.Receiver.Name]; err != nil {
			r.Receiver.Error, r.Receiver.Next = err.Error(), remedy(r, err)
		}
		receivers = append(receivers, r.Receiver)
	}
	return receivers
}

// TestReceiver sends one message, ahead of any that are waiting.
func (s *Server) TestReceiver(ctx context.Context, r *skep.TestReceiverRequest) (*skep.TestReceiverResponse, error) {
	stored, err := find(s.cfg.Store.Read(), r.GetName())
	if err != nil {
		return nil, err
	}
	message := newMessage(skep.Notification_TEST, s.cfg.Now(), nil, "Test: the swarm can send notifications.")
	if err := s.send(ctx, stored, batch{message}); err != nil {
		return nil, model.Errorf(model.Precondition, "cannot notify %s: %w; %s", r.Name, err, remedy(stored, err))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	response := &skep.TestReceiverResponse{}
	switch failure, waiting := s.failures[r.Name], len(stored.Progress.GetQueue()); {
	case failure == nil:
	case waiting > 0:
		response.Warning = fmt.Sprintf("earlier messages have not arrived (%d waiting): %v", waiting, failure)
	default: // no later delivery would clear the failure
		response.Warning = "the delivery before this one failed: " + failure.Error()
		delete(s.failures, r.Name)
	}
	return response, nil
}

func find(s *store.Snapshot, name string) (*skep.StoredReceiver, error) {
	if stored, ok := collection.Receivers().Get(s, state.ReceiverID(name)); ok {
		return stored, nil
	}
	return nil, model.Errorf(model.NotFound, "receiver %.80q not found; 'swarmctl notify ls' lists them", name)
}

// all returns the stored receivers, ordered by name.
func all(s *store.Snapshot) []*skep.StoredReceiver {
	return collection.Receivers().SortedBy(s, func(r *skep.StoredReceiver) string { return r.GetReceiver().GetName() })
}
