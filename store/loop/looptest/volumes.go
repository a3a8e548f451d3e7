package looptest

import (
	"fmt"
	"strconv"
	"strings"

	"skep/api"
	"skep/model"
	"skep/store"
)

// volume creates or updates a volume. It counts as provisioned unless the word "new" is given.
func (c *Cluster) volume(tb TB, id string, words []string) error {
	tb.Helper()
	v, ok := c.Store.Read().Volumes.Get(id)
	if ok {
		v = model.Shallow(v)
	} else {
		v = &api.Volume{Id: id, VolumeInfo: &api.VolumeInfo{VolumeId: id}, Spec: &api.VolumeSpec{
			Annotations: &api.Annotations{Name: id}, Driver: &api.Driver{Name: "dir"}, AccessMode: &api.VolumeAccessMode{}}}
	}
	v.Spec = model.Shallow(v.GetSpec())
	v.Spec.AccessMode = model.Shallow(v.GetSpec().GetAccessMode())
	for _, w := range words {
		k, value, _ := strings.Cut(w, "=")
		name := strings.ToUpper(strings.ReplaceAll(value, "-", "_"))
		switch k {
		case "new":
			v.VolumeInfo = nil
		case "created":
			v.VolumeInfo = &api.VolumeInfo{VolumeId: id}
		case "at":
			v.VolumeInfo = &api.VolumeInfo{VolumeId: id, AccessibleTopology: []*api.Topology{topology(value)}}
		case "group":
			v.Spec.Group = value
		case "scope":
			v.Spec.AccessMode.Scope = api.VolumeAccessMode_Scope(api.VolumeAccessMode_Scope_value[name+"_NODE"])
		case "sharing":
			v.Spec.AccessMode.Sharing = api.VolumeAccessMode_Sharing(api.VolumeAccessMode_Sharing_value[name])
		case "refused": // the driver failed to publish it to that node or, without a node, to create it
			p := &api.VolumePublishStatus{}
			if prev := model.PublishedTo(v, value); prev != nil {
				p = model.Shallow(prev)
			}
			p.Message = "driver dir refuses"
			v = model.WithPublished(v, value, p)
		case "availability":
			v.Spec.Availability = api.VolumeSpec_VolumeAvailability(api.VolumeSpec_VolumeAvailability_value[name])
		default:
			return fmt.Errorf("unknown volume option %s", k)
		}
	}
	c.Do(tb, func(tx *store.Tx) error {
		if ok {
			return tx.Update(v)
		}
		return tx.Create(v)
	})
	return nil
}

func topology(name string) *api.Topology {
	return &api.Topology{Segments: map[string]string{"place": name}}
}

// storage adds the CSI driver "dir" to a node. v is "TOPOLOGY" or "TOPOLOGY/MAX-VOLUMES".
func storage(n *api.Node, v string) error {
	at, limit, limited := strings.Cut(v, "/")
	info := &api.NodeCSIInfo{PluginName: "dir", NodeId: n.GetId(), AccessibleTopology: topology(at)}
	n.Description.CsiInfo = []*api.NodeCSIInfo{info}
	if !limited {
		return nil
	}
	var err error
	info.MaxVolumesPerNode, err = strconv.ParseInt(limit, 10, 64)
	return err
}

// mount adds a cluster volume mount: "data" or "group:g", optionally followed by ":ro".
func mount(spec *api.TaskSpec, v string) {
	source, readonly := strings.CutSuffix(v, ":ro")
	addMount(spec, &api.Mount{Type: api.Mount_CLUSTER, Source: source, Readonly: readonly})
}

// addMount appends a mount with a unique target.
func addMount(spec *api.TaskSpec, m *api.Mount) {
	container := model.Shallow(spec.GetContainer())
	m.Target = fmt.Sprint("/", len(container.GetMounts()))
	container.Mounts = append(container.GetMounts()[:len(container.GetMounts()):len(container.GetMounts())], m)
	spec.Runtime = &api.TaskSpec_Container{Container: container}
}
