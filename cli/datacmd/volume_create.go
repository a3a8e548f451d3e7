package datacmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/cli/command"
	"skep/cli/servicecmd"
)

func newVolumeCreateCommand(a *command.App) *cobra.Command {
	var name, driver, group, scope, sharing, kind, size, limit string
	var secrets []string
	var options, labels *map[string]string
	c := &cobra.Command{
		Use: "create NAME", Short: "Create a cluster volume", Args: command.Arguments(0, 1),
		Example: `  swarmctl volume create data --driver dir
  swarmctl volume create shared --driver nfs --scope multi --sharing all --opt server=files.example.org
  swarmctl service create db --process db --cluster-volume data`,
		RunE: func(c *cobra.Command, args []string) error {
			name, _, err := servicecmd.NameArg(name, args)
			if err != nil {
				return err
			}
			spec := &api.VolumeSpec{
				Annotations: &api.Annotations{Name: name, Labels: *labels}, Group: group,
				Driver: &api.Driver{Name: driver, Options: *options},
			}
			if spec.AccessMode, err = parseAccess(scope, sharing, kind); err != nil {
				return err
			}
			if spec.CapacityRange, err = parseCapacity(size, limit); err != nil {
				return err
			}
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			for _, v := range secrets {
				key, of, ok := strings.Cut(v, "=")
				if !ok {
					return fmt.Errorf("--secret: %q is not KEY=SECRET", v)
				}
				secret, err := command.SecretFinder(control).Find(c.Context(), of)
				if err != nil {
					return err
				}
				spec.Secrets = append(spec.Secrets, &api.VolumeSecret{Key: key, Secret: secret.GetId()})
			}
			r, err := control.CreateVolume(c.Context(), &api.CreateVolumeRequest{Spec: spec})
			if err != nil {
				return err
			}
			fmt.Fprintln(a.Out, r.GetVolume().GetId())
			return nil
		},
	}
	f := c.Flags()
	f.StringVar(&name, "name", "", "`NAME`, if not given as an argument")
	f.StringVarP(&driver, "driver", "d", "", "Volume `DRIVER`: the name of a CSI plugin")
	options = command.PairsFlag(f, "opt", "", "Driver option `KEY=VALUE`")
	f.StringVar(&group, "group", "", "Volume `GROUP`; a service can request any volume of a group")
	f.StringVar(&scope, "scope", "single", "Access `SCOPE`: single (one node at a time) or multi")
	f.StringVar(&sharing, "sharing", "none", "Access `SHARING`: none (one task at a time), readonly, onewriter or all")
	f.StringVar(&kind, "type", "mount", "Access `TYPE`: mount (file system) or block (device)")
	f.StringVar(&size, "required-bytes", "", "Minimum `SIZE`, such as 10g")
	f.StringVar(&limit, "limit-bytes", "", "Maximum `SIZE`, such as 20g")
	f.StringArrayVar(&secrets, "secret", nil, "Pass a secret to the driver as `KEY=SECRET`")
	labels = command.PairsFlag(f, "label", "l", "Set a label `KEY=VALUE`")
	return c
}

func parseAccess(scope, sharing, kind string) (*api.VolumeAccessMode, error) {
	mode := &api.VolumeAccessMode{}
	switch scope {
	case "single":
	case "multi":
		mode.Scope = api.VolumeAccessMode_MULTI_NODE
	default:
		return nil, fmt.Errorf("--scope: invalid value %q: choose single or multi", scope)
	}
	switch sharing {
	case "none":
	case "readonly":
		mode.Sharing = api.VolumeAccessMode_READ_ONLY
	case "onewriter":
		mode.Sharing = api.VolumeAccessMode_ONE_WRITER
	case "all":
		mode.Sharing = api.VolumeAccessMode_ALL
	default:
		return nil, fmt.Errorf("--sharing: invalid value %q: choose none, readonly, onewriter or all", sharing)
	}
	switch kind {
	case "mount":
		mode.AccessType = &api.VolumeAccessMode_Mount{Mount: &api.VolumeAccessMode_MountVolume{}}
	case "block":
		mode.AccessType = &api.VolumeAccessMode_Block{Block: &api.VolumeAccessMode_BlockVolume{}}
	default:
		return nil, fmt.Errorf("--type: invalid value %q: choose mount or block", kind)
	}
	return mode, nil
}

func parseCapacity(minimum, maximum string) (c *api.CapacityRange, err error) {
	if minimum == "" && maximum == "" {
		return nil, nil
	}
	c = &api.CapacityRange{}
	if minimum != "" {
		if c.RequiredBytes, err = command.ParseBytes(minimum); err != nil {
			return nil, err
		}
	}
	if maximum != "" {
		c.LimitBytes, err = command.ParseBytes(maximum)
	}
	return c, err
}
