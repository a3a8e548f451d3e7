package sitechecknode

import (
	"crypto/x509"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
)

// fromStaging reports whether the staging authority of Let's Encrypt has issued a certificate. All its intermediates
// have the mark in their common name, but only the older ones have it in their organization too.
func fromStaging(leaf *x509.Certificate) bool {
	const mark = "(STAGING) "
	isLetsEncrypt := func(name string) bool { return strings.TrimPrefix(name, mark) == "Let's Encrypt" }
	return strings.HasPrefix(leaf.Issuer.CommonName, mark) && slices.ContainsFunc(leaf.Issuer.Organization, isLetsEncrypt)
}

// certificateOf does not verify the chain, because a site may use a private authority.
func certificateOf(leaf *x509.Certificate) *skep.SiteCertificate {
	return &skep.SiteCertificate{
		NotBefore: timestamppb.New(leaf.NotBefore), NotAfter: timestamppb.New(leaf.NotAfter),
		Staging: fromStaging(leaf),
	}
}
