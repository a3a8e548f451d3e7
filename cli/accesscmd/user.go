package accesscmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api/skep"
	"skep/ca"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/access/remote"
	"skep/internal/access/rights"
)

// NewUserCommand returns "swarmctl user" and its subcommands.
func NewUserCommand(a *command.App) *cobra.Command {
	return command.NewGroup("user", "Manage the users of the user port",
		newUserCreateCommand(a), newUserListCommand(a), newUserRenewCommand(a), newUserUpdateCommand(a),
		newUserRemoveCommand(a))
}

func withUsers(c *command.Connection, f func(skep.UsersClient) error) error {
	return command.WithClient(c, skep.NewUsersClient, f)
}

func newUserCreateCommand(a *command.App) *cobra.Command {
	c := &cobra.Command{
		Use: "create NAME --role ROLE --out DIR", Short: "Create a user and write its certificate",
		Args: command.Arguments(1, 1),
		Long: `Create a user, and write ca.pem, cert.pem and key.pem to a directory.

The user can connect to every manager that runs with --listen-user-api. Point
SWARM_CERT_PATH or DOCKER_CERT_PATH at the directory. The key is generated here and
is not sent to the swarm.`,
		Example: `  swarmctl user create ci --role deploy --stack shop --allow-network proxy --out ~/skep-users/ci
  swarmctl user create support --role read --ttl 24h --out ~/skep-users/support`,
	}
	rights, output := addRightsFlags(c.Flags()), addCertificateFlags(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		granted, err := rights.over(&skep.Rights{})
		if err != nil {
			return err
		}
		for _, name := range []string{remote.CAFile, remote.CertFile, remote.KeyFile} {
			path := filepath.Join(output.dir, name)
			if _, err := os.Lstat(path); err == nil && output.dir != "" {
				return fmt.Errorf("%s already exists: choose another directory with --out", path)
			}
		}
		return certify(a, output.dir, func(client skep.UsersClient, csr []byte) (*skep.UserCertificate, error) {
			issued, err := client.CreateUser(c.Context(), &skep.CreateUserRequest{
				Name: args[0], Rights: granted, Ttl: durationpb.New(output.ttl), Csr: csr,
			})
			a.Warn(cautions(nil, issued.GetUser().GetRights())...)
			return issued, err
		})
	}
	return c
}

func newUserRenewCommand(a *command.App) *cobra.Command {
	c := &cobra.Command{
		Use: "renew NAME --out DIR", Short: "Extend a user and write a new certificate", Args: command.Arguments(1, 1),
		Long: `Extend a user, and write a new key and certificate to a directory.

Earlier certificates work until they expire. To revoke them, remove the user and
create it again.`,
		Example: "  swarmctl user renew ci --out ~/skep-users/ci",
	}
	output := addCertificateFlags(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		path := filepath.Join(output.dir, remote.CertFile)
		if text, err := os.ReadFile(path); err == nil && output.dir != "" {
			old, err := ca.Leaf(text)
			if err != nil || !issuedTo(old, args[0]) {
				return fmt.Errorf("%s is not a certificate of user %s: choose another --out", path, args[0])
			}
		}
		return certify(a, output.dir, func(client skep.UsersClient, csr []byte) (*skep.UserCertificate, error) {
			return client.RenewUser(c.Context(), &skep.RenewUserRequest{
				Name: args[0], Ttl: durationpb.New(output.ttl), Csr: csr,
			})
		})
	}
	return c
}

func newUserUpdateCommand(a *command.App) *cobra.Command {
	c := &cobra.Command{
		Use: "update NAME", Short: "Change the rights of a user", Args: command.Arguments(1, 1),
		Long: `Change the rights of a user, who keeps the same certificate.

The flags that end in -add and -rm change single entries. The others replace their
whole list, and an empty value clears it. A new role starts without stacks and
grants.`,
		Example: `  swarmctl user update ci --allow-port-add 443 --allow-network-rm proxy
  swarmctl user update ci --allow-port 80,443
  swarmctl user update ci --allow-bind=`,
	}
	rights := addRightsFlags(c.Flags())
	rights.addEditFlags()
	c.RunE = func(c *cobra.Command, args []string) error {
		if command.ChangedExcept(c) == "" {
			return command.UsageError(c, errors.New("nothing to change"))
		}
		return withUsers(a.Conn, func(client skep.UsersClient) error {
			before, user, err := updateRights(c.Context(), client, args[0], rights)
			if err != nil {
				return err
			}
			a.Warn(slices.Concat(cautions(before, user.Rights), rights.withdrawals(before, user.Rights))...)
			return printUser(a, user)
		})
	}
	return c
}

// maxUserUpdates is how often an update is tried while other admins change the same user.
const maxUserUpdates = 20

// updateRights applies flags to the current rights of a user, and returns the rights that it replaced.
func updateRights(
	ctx context.Context, client skep.UsersClient, name string, flags *rightsFlags,
) (before *skep.Rights, _ *skep.User, _ error) {
	for attempt := 1; ; attempt++ {
		r, err := client.ListUsers(ctx, &skep.ListUsersRequest{})
		if err != nil {
			return nil, nil, err
		}
		i := slices.IndexFunc(r.Users, func(u *skep.User) bool { return strings.EqualFold(u.Name, name) || u.Id == name })
		if i < 0 {
			return nil, nil, command.Exitf(command.ExitNotFound, "user %q not found; 'swarmctl user ls' lists them", name)
		}
		request := &skep.UpdateUserRequest{Name: r.Users[i].Id, Previous: r.Users[i].Rights}
		if request.Rights, err = flags.over(request.Previous); err != nil {
			return nil, nil, err
		}
		user, err := client.UpdateUser(ctx, request)
		if status.Code(err) != codes.Aborted || attempt == maxUserUpdates {
			return request.Previous, user, err
		}
	}
}

func newUserListCommand(a *command.App) *cobra.Command {
	var options output.ListOptions
	supported := output.Filters[*skep.User]{
		"name": {Match: func(u *skep.User, v string) bool { return u.Name == v }},
		"role": {Match: func(u *skep.User, v string) bool { return roleOf(u) == v }},
	}
	c := &cobra.Command{Use: "ls", Aliases: []string{"list"}, Short: "List users", Args: command.Arguments(0, 0)}
	output.AddListFlags(c, &options, supported)
	c.RunE = func(c *cobra.Command, _ []string) error {
		return withUsers(a.Conn, func(client skep.UsersClient) error {
			r, err := client.ListUsers(c.Context(), &skep.ListUsersRequest{})
			if err != nil {
				return err
			}
			columns := []output.Column[*skep.User]{
				{Title: "NAME", Value: (*skep.User).GetName},
				{Title: "ROLE", Value: roleOf},
				{Title: "STACKS", Value: func(u *skep.User) string { return strings.Join(u.Rights.GetStacks(), ",") }},
				{Title: "GRANTS", Value: func(u *skep.User) string { return strings.Join(rights.GrantTexts(u.Rights.GetGrants()), ", ") }},
				{Title: "EXPIRES", Value: func(u *skep.User) string { return output.TimeLeft(time.Now(), u.ExpiresAt) }},
			}
			return output.List(a.Console, options, r.Users, output.Listing[*skep.User]{
				Filters: supported, Columns: columns, Extra: []output.Column[*skep.User]{{Title: "ID", Value: (*skep.User).GetId}},
			})
		})
	}
	return c
}

func newUserRemoveCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "rm NAME…", Aliases: []string{"remove"}, Args: command.Arguments(1, -1),
		Short: "Remove one or more users and close their connections", Example: "  swarmctl user rm ci",
		RunE: func(c *cobra.Command, names []string) error {
			return withUsers(a.Conn, func(client skep.UsersClient) error {
				var first error // a mistyped name must not leave the other users valid
				for _, name := range names {
					switch _, err := client.RemoveUser(c.Context(), &skep.RemoveUserRequest{Name: name}); {
					case err == nil:
						fmt.Fprintln(a.Out, name)
					case first == nil:
						first = err
					default:
						a.PrintError(err)
					}
				}
				return first
			})
		},
	}
}

// NewWhoAmICommand returns "swarmctl whoami".
func NewWhoAmICommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "whoami", Short: "Show the user and rights that the server sees", Args: command.Arguments(0, 0),
		Example: "  swarmctl whoami",
		RunE: func(c *cobra.Command, _ []string) error {
			return withUsers(a.Conn, func(client skep.UsersClient) error {
				user, err := client.WhoAmI(c.Context(), &skep.WhoAmIRequest{})
				if err != nil {
					return err
				}
				return printUser(a, user)
			})
		},
	}
}

func printUser(a *command.App, u *skep.User) error {
	return output.Inspect(a.Console, u, func(s *output.Summary) {
		s.Line("User", userText(u.Name, u.Id))
		s.Line("Role", roleOf(u))
		s.Lines("Stack", u.Rights.GetStacks())
		s.Lines("Grant", rights.GrantTexts(u.Rights.GetGrants()))
		if u.ExpiresAt != nil {
			s.Linef("Expires", "%s (%s)", u.ExpiresAt.AsTime().Format(time.RFC3339), output.TimeLeft(time.Now(), u.ExpiresAt))
		}
		s.Line("Server", a.Conn.Path)
	})
}

// userText tells a Unix user, who has no ID, from a stored user of the same name.
func userText(name, id string) string {
	if id == "" {
		return name + " (local)"
	}
	return name
}
