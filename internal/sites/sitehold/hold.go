package sitehold

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/stopdelay"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// Begin holds the visitors of the named services. It replaces the stack's hold, unless the one with this ID stands.
func Begin(tx *store.Tx, stack, id string, services []string, now time.Time) error {
	if Stands(tx.Snapshot, stack, id) {
		return nil
	}
	return collection.SiteHolds().Put(tx, &skep.SiteHold{Stack: stack, Id: id, Services: services, BeganAt: timestamppb.New(now)})
}

// Settle puts a standing hold into effect. unconfirmed names the services whose proxies have not all shown that they apply it.
func Settle(tx *store.Tx, stack, id string, unconfirmed []string) error {
	hold := standing(tx.Snapshot, stack, id)
	if hold == nil {
		return nil
	}
	hold.Settled = true
	hold.Unconfirmed = unconfirmed
	return collection.SiteHolds().Put(tx, hold)
}

// Release lets the waiting visitors through. It does nothing unless the hold with this ID stands.
func Release(tx *store.Tx, stack, id string, now time.Time) error {
	hold := standing(tx.Snapshot, stack, id)
	if hold == nil {
		return nil
	}
	hold.ReleasedAt = timestamppb.New(now)
	return collection.SiteHolds().Put(tx, hold)
}

// Stands reports whether a hold has begun, and is not released.
func Stands(s *store.Snapshot, stack, id string) bool { return standing(s, stack, id) != nil }

// InEffect reports whether a hold stands, and its proxies have applied it or have run out of time.
func InEffect(s *store.Snapshot, stack, id string) bool { return standing(s, stack, id).GetSettled() }

func standing(s *store.Snapshot, stack, id string) *skep.SiteHold {
	if hold := Current(s, stack); hold.GetId() == id {
		return hold
	}
	return nil
}

// Current returns the hold of a stack that stands, or nil.
func Current(s *store.Snapshot, stack string) *skep.SiteHold {
	hold, exists := collection.SiteHolds().Get(s, state.SiteHoldID(stack))
	if !exists || hold.ReleasedAt != nil {
		return nil
	}
	return hold
}

// Of returns the hold that concerns the routes of a service, or nil. It may have been released.
func Of(s *store.Snapshot, svc *api.Service) *skep.SiteHold {
	labels := svc.GetSpec().GetAnnotations().GetLabels()
	hold, exists := collection.SiteHolds().Get(s, state.SiteHoldID(labels[model.StackLabel]))
	if !exists || !slices.Contains(hold.Services, store.NameOf(svc)) || !stopdelay.RoutedByTraefik(labels) {
		return nil
	}
	return hold
}

// Held reports whether Traefik is told to send no request to a service.
func Held(s *store.Snapshot, svc *api.Service) bool {
	hold := Of(s, svc)
	return hold != nil && hold.ReleasedAt == nil
}

// Confirmed reports whether a service is held, and each of its proxies has shown that.
func Confirmed(s *store.Snapshot, svc *api.Service) bool {
	hold := Of(s, svc)
	return hold.GetSettled() && hold.ReleasedAt == nil && !slices.Contains(hold.Unconfirmed, store.NameOf(svc))
}
