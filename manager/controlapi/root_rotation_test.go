package controlapi_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/ca"
	"skep/internal/testing/cfssltest"
	"skep/internal/testing/testhost"
	"skep/manager/controlapi"
	"skep/store"
)

// Each file is a scenario for a swarm with root A. B and C are other roots.
//
//	update ARGS     UpdateCluster with the current spec, plus
//	                  cert=ROOT  the certificate of a root to sign with
//	                  key=ROOT   the key of a root
//	                  force      the next number of force_rotate
//	                  external=(CA,…)  the external CAs: ROOT signs
//	                                   with and declares that root, own uses A without a
//	                                   certificate, gone:ROOT cannot be reached,
//	                  plain has no TLS, rubbish has an invalid certificate, none clears the list
//	                prints the resulting root, or the error
//
// A generated root is printed as "new".
func TestUpdateClusterPlansRoot(t *testing.T) {
	t.Parallel()
	datadriven.Walk(t, "testdata/root", func(t *testing.T, path string) {
		r := newRoots(t)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd != "update" {
				d.Fatalf(t, "unknown command %q", d.Cmd)
			}
			c, _ := r.store.Read().Clusters.Get("c")
			spec := proto.CloneOf(c.GetSpec())
			for _, arg := range d.CmdArgs {
				switch arg.Key {
				case "cert":
					spec.CaConfig.SigningCaCert = r.cert(arg.Vals[0])
				case "key":
					spec.CaConfig.SigningCaKey = r.keys[arg.Vals[0]]
				case "force":
					spec.CaConfig.ForceRotate++
				case "external":
					spec.CaConfig.ExternalCas = r.external(t, arg.Vals)
				default:
					d.Fatalf(t, "unknown argument %q", arg.Key)
				}
			}
			_, err := r.server.UpdateCluster(t.Context(), &api.UpdateClusterRequest{ClusterId: "c", ClusterVersion: c.GetMeta().GetVersion(), Spec: spec})
			if err != nil {
				if now, _ := r.store.Read().Clusters.Get("c"); now != c {
					t.Errorf("%s: a rejected update changed the cluster", d.Pos)
				}
				return r.words(fmt.Sprintf("%s: %v", kindName(err), err))
			}
			return r.show(t)
		})
	})
}

// roots is a swarm with a set of named root CAs.
type roots struct {
	store  *store.Store
	server *controlapi.Server
	roots  map[string]*ca.Root
	keys   map[string][]byte
	urls   map[string]string // external CA URLs
}

func newRoots(t *testing.T) *roots {
	t.Helper()
	r := &roots{roots: map[string]*ca.Root{}, keys: map[string][]byte{}, urls: map[string]string{}}
	root, key, cert, err := ca.Bootstrap("c", "manager", now(), ca.DefaultLifetime)
	if err != nil {
		t.Fatal(err)
	}
	r.roots["A"], r.keys["A"] = root, key
	for _, name := range []string{"B", "C"} {
		if r.roots[name], r.keys[name], err = ca.NewRoot(now()); err != nil {
			t.Fatal(err)
		}
	}
	object, err := ca.NewRootCA(root, key)
	if err != nil {
		t.Fatal(err)
	}
	r.store = storeOf(t, []store.Object{&api.Cluster{
		Id: "c", RootCa: object, Spec: &api.ClusterSpec{Annotations: &api.Annotations{Name: "default"}, CaConfig: &api.CAConfig{}},
	}})
	r.server = controlapi.New(controlapi.Config{
		Store: r.store, Now: now,
		NewJoinToken: func([]byte) (string, error) { return "token", nil },
		External:     &ca.External{Identity: ca.NewIdentity(root, cert, now)},
	})
	return r
}

func (r *roots) cert(name string) []byte {
	if root, ok := r.roots[name]; ok {
		return root.PEM()
	}
	return []byte(name)
}

// external returns external CAs by their names.
func (r *roots) external(t *testing.T, names []string) []*api.ExternalCA {
	t.Helper()
	var cas []*api.ExternalCA
	for _, name := range names {
		rest, gone := strings.CutPrefix(name, "gone:")
		c := &api.ExternalCA{}
		switch {
		case name == "none":
			continue
		case name == "plain":
			c.Url = "http://ca.example.com/sign"
		case name == "rubbish":
			c.Url, c.CaCert = "https://ca.example.com/sign", []byte("rubbish")
		case rest == "own":
			rest = "A"
		default:
			c.CaCert = r.cert(rest)
		}
		if c.Url == "" {
			if _, runs := r.urls[name]; !runs {
				r.urls[name] = r.start(t, rest, gone)
			}
			c.Url = r.urls[name]
		}
		cas = append(cas, c)
	}
	return cas
}

func (r *roots) start(t *testing.T, root string, gone bool) string {
	t.Helper()
	if gone {
		return "https://" + testhost.Addr(t) + "/sign"
	}
	return cfssltest.Start(t, cfssltest.Config{Root: r.roots[root], Key: r.keys[root], Clients: []*ca.Root{r.roots["A"]}, Now: now}).URL
}

// words replaces external CA addresses in text with their names.
func (r *roots) words(text string) string {
	for name, url := range r.urls {
		text = strings.ReplaceAll(text, url, "https://"+name)
	}
	return regexp.MustCompile(`dial tcp [0-9.]+:[0-9]+`).ReplaceAllString(text, "dial")
}

// name returns the name of a PEM certificate.
func (r *roots) name(cert []byte) string {
	for name, root := range r.roots {
		if ca.SameCertificate(root.PEM(), cert) {
			return name
		}
	}
	return "new"
}

// show prints the cluster's root and checks its invariants.
func (r *roots) show(t *testing.T) string {
	t.Helper()
	c, _ := r.store.Read().Clusters.Get("c")
	root := c.GetRootCa()
	if len(c.GetSpec().GetCaConfig().GetSigningCaCert())+len(c.GetSpec().GetCaConfig().GetSigningCaKey()) > 0 {
		t.Error("the spec keeps the signing certificate")
	}
	if root.GetCaCertHash() != ca.HashOf(root.GetCaCert()) {
		t.Error("the hash does not match the certificate")
	}
	out := "root " + r.with(t, root.GetCaCert(), root.GetCaKey())
	if rotation := root.GetRootRotation(); rotation != nil {
		for _, external := range c.GetSpec().GetCaConfig().GetExternalCas() {
			if len(external.GetCaCert()) == 0 { // it would be used for the next root, whose key it lacks
				t.Errorf("the external CA at %s is not pinned to a root", external.GetUrl())
			}
		}
		out += ", rotates to " + r.with(t, rotation.GetCaCert(), rotation.GetCaKey())
		next := r.parse(t, rotation.GetCaCert())
		if err := ca.CheckIntermediate(rotation.GetCrossSignedCaCert(), r.parse(t, root.GetCaCert()), next, now()); err != nil {
			t.Error(err)
		}
	}
	if forced := root.GetLastForcedRotation(); forced > 0 {
		out += fmt.Sprintf(", forced %d", forced)
	}
	return out
}

func (r *roots) with(t *testing.T, cert, key []byte) string {
	t.Helper()
	if len(key) == 0 {
		return r.name(cert) + " without a key"
	}
	if _, err := ca.NewSigner(r.parse(t, cert), key); err != nil {
		t.Error(err)
	}
	return r.name(cert)
}

func (r *roots) parse(t *testing.T, cert []byte) *ca.Root {
	t.Helper()
	root, err := ca.ParseRoot(cert, now())
	if err != nil {
		t.Fatal(err)
	}
	return root
}
