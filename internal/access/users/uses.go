package users

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

const (
	// ExpiryNotice is how long before the end of a user or certificate Skep warns of it.
	ExpiryNotice = 14 * 24 * time.Hour
	// inUseFor is how long a certificate counts as in use although the user has presented another one
	// since. Two jobs may share a user, and only one of them may have the new certificate.
	inUseFor = 24 * time.Hour

	// The use of a certificate is stored again after useInterval, or after switchInterval if another one
	// was used meanwhile.
	useInterval, switchInterval = time.Hour, time.Minute
	maxUses                     = 10
)

// UseIsNew reports whether to store that u presents the certificate that ends at expiry.
func UseIsNew(u *skep.User, expiry, now time.Time) bool {
	i := slices.IndexFunc(u.GetCertificates(), endsAt(expiry))
	if i < 0 {
		return true
	}
	age := now.Sub(u.Certificates[i].GetUsedAt().AsTime())
	return age >= useInterval || i > 0 && age >= switchInterval
}

func endsAt(expiry time.Time) func(*skep.CertificateUse) bool {
	return func(use *skep.CertificateUse) bool { return use.GetExpiresAt().AsTime().Equal(expiry) }
}

// FirstToEnd returns the certificate of u that ends first among those in use, or nil.
func FirstToEnd(u *skep.User, now time.Time) (first *skep.CertificateUse) {
	for i, use := range u.GetCertificates() {
		recent := now.Sub(use.GetUsedAt().AsTime()) < inUseFor
		if i == 0 || recent && use.GetExpiresAt().AsTime().Before(first.GetExpiresAt().AsTime()) {
			first = use
		}
	}
	return first
}

// Uses implements skep.v1.UserCertificates.
type Uses struct {
	skep.UnimplementedUserCertificatesServer
	Store *store.Store
}

// RecordUse stores that a user presents a certificate.
func (s *Uses) RecordUse(
	ctx context.Context, r *skep.RecordCertificateUseRequest,
) (*skep.RecordCertificateUseResponse, error) {
	if rights.From(ctx) != nil {
		return nil, model.Errorf(model.Denied, "only managers record the use of a certificate")
	}
	if !r.GetExpiresAt().IsValid() {
		return nil, model.Errorf(model.Invalid, "the end of the certificate is missing or out of range")
	}
	expiry := r.GetExpiresAt().AsTime()
	err := s.Store.Update(ctx, func(tx *store.Tx) error {
		u, exists := collection.Users().Get(tx.Snapshot, r.GetUserId())
		if !exists || !UseIsNew(u, expiry, tx.Now()) {
			return nil
		}
		others := slices.DeleteFunc(u.Certificates, endsAt(expiry))
		use := &skep.CertificateUse{ExpiresAt: timestamppb.New(expiry), UsedAt: timestamppb.New(tx.Now())}
		u.Certificates = append([]*skep.CertificateUse{use}, others[:min(len(others), maxUses-1)]...)
		return collection.Users().Put(tx, u)
	})
	if err != nil {
		return nil, err
	}
	return &skep.RecordCertificateUseResponse{}, nil
}
