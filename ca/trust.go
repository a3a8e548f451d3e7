package ca

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"fmt"

	"skep/model"
)

// Under verifies the certificate against another root, directly or through an intermediate
// in its chain, and returns a copy. Expiry is not checked.
func (c *Certificate) Under(root *Root) (*Certificate, error) {
	if len(c.pem) == 0 {
		return nil, model.Errorf(model.Invalid, "no certificate to verify")
	}
	return NewCertificate(root, c.pem, c.key)
}

// Key returns the certificate's private key.
func (c *Certificate) Key() Key { return c.key }

// Trusting returns a copy of i that trusts root. root may come from an unauthenticated
// peer: the result is Denied unless it verifies the node's certificate, and each new root in it
// has issued that certificate and is not retired.
func (i *Identity) Trusting(root *Root) (*Identity, error) {
	cert, err := i.Certificate().Under(root)
	if err != nil {
		return nil, foreignRoot(i, root, err)
	}
	if err := i.checkNotRetired(root); err != nil {
		return nil, err
	}
	if err := i.checkIssuers(root); err != nil {
		return nil, err
	}
	return NewIdentity(root, cert, i.now), nil
}

// Trust saves and installs a PEM root bundle received from a manager, provided that it
// verifies the node's certificate and is not retired. It reports whether the root changed,
// and is cheap if not.
func (i *Identity) Trust(files *Files, bundle []byte) (changed bool, err error) {
	if len(bundle) == 0 || bytes.Equal(bundle, i.Root().PEM()) {
		return false, nil
	}
	root, err := ParseRoot(bundle, i.now())
	if err != nil {
		return false, err
	}
	i.saving.Lock()
	defer i.saving.Unlock()
	cert, err := i.Certificate().Under(root)
	if err != nil {
		return false, foreignRoot(i, root, err)
	}
	if err := i.checkNotRetired(root); err != nil {
		return false, err
	}
	if err := files.SaveRoot(root); err != nil {
		return false, err
	}
	i.Replace(root, cert)
	return true, nil
}

// Take saves and installs a renewed certificate. asked is the root trusted at the time of
// the request, and root is the one that verified cert. If Trust has installed a newer root
// in the meantime and it also verifies cert, the newer root is kept. A retired root is Denied.
func (i *Identity) Take(files *Files, asked, root *Root, cert *Certificate) error {
	i.saving.Lock()
	defer i.saving.Unlock()
	if newer := i.Root(); root == asked && newer != asked {
		if under, err := cert.Under(newer); err == nil {
			root, cert = newer, under
		}
	}
	if err := i.checkNotRetired(root); err != nil {
		return err
	}
	if err := files.Save(root, cert); err != nil {
		return err
	}
	i.Replace(root, cert)
	return nil
}

func foreignRoot(i *Identity, root *Root, err error) error {
	return model.Errorf(model.Denied,
		"the root %s does not verify the certificate of node %s: it belongs to another swarm, or the CA was rotated while the node was offline: the node must leave and join again: %w",
		root.Digest(), i.NodeID(), err)
}

// RequestedBy reports whether a PEM CSR is signed with the key of the leaf of a PEM chain,
// and returns that leaf.
func RequestedBy(request, chain []byte) (same bool, own *x509.Certificate, err error) {
	public, err := requestKey(request)
	if err != nil {
		return false, nil, err
	}
	if own, err = Leaf(chain); err != nil {
		return false, nil, fmt.Errorf("node certificate: %w", err)
	}
	key, ok := public.(interface{ Equal(crypto.PublicKey) bool })
	return ok && key.Equal(own.PublicKey), own, nil
}
