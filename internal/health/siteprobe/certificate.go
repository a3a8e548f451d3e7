package siteprobe

import (
	"crypto/x509"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
)

// stagingIssuer is the organization of each intermediate certificate of the staging authority.
const stagingIssuer = "(STAGING) Let's Encrypt"

// certificateOf does not verify the chain, because a site may use a private authority.
func certificateOf(leaf *x509.Certificate) *skep.SiteCertificate {
	return &skep.SiteCertificate{
		NotBefore: timestamppb.New(leaf.NotBefore), NotAfter: timestamppb.New(leaf.NotAfter),
		Staging: slices.Contains(leaf.Issuer.Organization, stagingIssuer),
	}
}
