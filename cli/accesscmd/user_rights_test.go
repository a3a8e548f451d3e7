package accesscmd

import (
	"context"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/access/rights"
)

func parseRightsFlags(t *testing.T, args ...string) *rightsFlags {
	t.Helper()
	f := addRightsFlags(pflag.NewFlagSet("", pflag.ContinueOnError))
	f.addEditFlags()
	if err := f.set.Parse(args); err != nil {
		t.Fatal(err)
	}
	return f
}

func shopRights(g *skep.Grants) *skep.Rights {
	return &skep.Rights{Role: skep.Rights_DEPLOY, Stacks: []string{"shop"}, Grants: g}
}

func TestUserUpdateSaysWhatItWithdraws(t *testing.T) {
	t.Parallel()
	before := shopRights(&skep.Grants{Ports: []string{"80", "90-99"}})
	for _, test := range []struct{ args, rights, message string }{
		{"--allow-port 443", "stack shop, port 443", "withdrew port 80, port 90-99; use --allow-port-add"},
		{"--allow-port 80/tcp,90-99", "stack shop, port 80/tcp, port 90-99", ""},
		{"--allow-port-add 443,80/tcp", "stack shop, port 80, port 90-99, port 443", ""},
		{"--allow-port-rm 80/tcp --stack-add blog", "stack shop, stack blog, port 90-99", ""},
		{"--allow-port-rm 95", "", "matches no entry, so nothing was changed; the user has: 80, 90-99"},
		{"--stack blog", "stack blog, port 80, port 90-99", "withdrew stack shop; use --stack-add"},
		{"--role read", "", "the new role withdrew stack shop, port 80, port 90-99"},
		{"--allow-cap-add SYS_ADMIN", "stack shop, port 80, port 90-99, cap SYS_ADMIN", "cap SYS_ADMIN amounts to root"},
	} {
		f := parseRightsFlags(t, strings.Fields(test.args)...)
		after, err := f.over(before)
		message := strings.Join(slices.Concat(cautions(before, after), f.withdrawals(before, after)), "\n")
		if err != nil {
			message = err.Error()
		}
		got := joinGrants(rights.GrantsOf(after))
		if got != test.rights || (message == "") != (test.message == "") || !strings.Contains(message, test.message) {
			t.Errorf("%s: got %q and the message %q", test.args, got, message)
		}
	}
}

func TestAdvisedCommandWorksWhenPasted(t *testing.T) {
	t.Parallel()
	grants := []rights.Grant{{Kind: rights.ExecGrant}, {Kind: rights.DockerAPIGrant}}
	for _, kind := range rights.ListKinds() {
		for _, value := range []string{"plain", `a b,"c" 'd' $HOME;*`, "-x{{.Task.Slot}}"} {
			grants = append(grants, rights.Grant{Kind: kind, Value: value})
		}
	}
	script := `swarmctl() { printf '%s\n' "$@"; }; ` + rights.GrantCommand("ci", grants...)
	out, err := exec.CommandContext(t.Context(), "sh", "-c", script).Output()
	if err != nil {
		t.Fatal(err)
	}
	before := shopRights(&skep.Grants{Ports: []string{"80"}})
	after, err := parseRightsFlags(t, strings.Split(string(out), "\n")...).over(before)
	added := rights.Lost(after, before)
	if err != nil || len(rights.Lost(before, after)) > 0 || len(added) != len(grants) {
		t.Fatalf("%s: got %v, %v", script, after, err)
	}
	for _, g := range grants {
		if !slices.Contains(added, g) {
			t.Errorf("%s is missing from %v", g, after)
		}
	}
}

// contestedUser is a user to whom another admin adds a port right after the first read.
type contestedUser struct {
	skep.UsersClient
	rights *skep.Rights
	raced  bool
}

func (u *contestedUser) ListUsers(context.Context, *skep.ListUsersRequest, ...grpc.CallOption) (*skep.ListUsersResponse, error) {
	read := &skep.User{Name: "ci", Rights: proto.CloneOf(u.rights)}
	if !u.raced {
		u.raced, u.rights.Grants.Ports = true, append(u.rights.Grants.Ports, "8080")
	}
	return &skep.ListUsersResponse{Users: []*skep.User{read}}, nil
}

func (u *contestedUser) UpdateUser(_ context.Context, r *skep.UpdateUserRequest, _ ...grpc.CallOption) (*skep.User, error) {
	if !proto.Equal(r.Previous, u.rights) {
		return nil, status.Error(codes.Aborted, "changed")
	}
	return &skep.User{Rights: r.Rights}, nil
}

func TestUserUpdateKeepsWhatOthersGranted(t *testing.T) {
	t.Parallel()
	grants := &skep.Grants{Ports: []string{"80"}}
	ofNewerRelease := protowire.AppendString(protowire.AppendTag(nil, 99, protowire.BytesType), "x")
	grants.ProtoReflect().SetUnknown(ofNewerRelease)
	want := proto.CloneOf(grants)
	want.Ports = []string{"80", "8080", "443"}
	client := &contestedUser{rights: shopRights(grants)}
	_, user, err := updateRights(t.Context(), client, "ci", parseRightsFlags(t, "--allow-port-add", "443"))
	if err != nil || !proto.Equal(user.GetRights().GetGrants(), want) {
		t.Errorf("got %v, %v", user, err)
	}
}
