package store

import (
	"google.golang.org/protobuf/encoding/protowire"

	"skep/api"
)

// This file has the per-kind switches. The API's object types share no interface for
// these operations.

// NameOf returns o's name, which is unique within its kind. It returns "" for nodes and
// tasks.
func NameOf(o Object) string {
	switch o := o.(type) {
	case *api.Service:
		return o.GetSpec().GetAnnotations().GetName()
	case *api.Network:
		return o.GetSpec().GetAnnotations().GetName()
	case *api.Cluster:
		return o.GetSpec().GetAnnotations().GetName()
	case *api.Secret:
		return o.GetSpec().GetAnnotations().GetName()
	case *api.Config:
		return o.GetSpec().GetAnnotations().GetName()
	case *api.Volume:
		return o.GetSpec().GetAnnotations().GetName()
	case *api.Extension:
		return o.GetAnnotations().GetName()
	case *api.Resource:
		return o.GetAnnotations().GetName()
	}
	return ""
}

func setMeta(o Object, m *api.Meta) {
	switch o := o.(type) {
	case *api.Node:
		o.Meta = m
	case *api.Service:
		o.Meta = m
	case *api.Task:
		o.Meta = m
	case *api.Network:
		o.Meta = m
	case *api.Cluster:
		o.Meta = m
	case *api.Secret:
		o.Meta = m
	case *api.Config:
		o.Meta = m
	case *api.Volume:
		o.Meta = m
	case *api.Extension:
		o.Meta = m
	case *api.Resource:
		o.Meta = m
	}
}

// target returns the kind's field number in StoreAction.
func (k Kind) target() protowire.Number {
	switch k {
	case KindNode:
		return 2
	case KindService:
		return 3
	case KindTask:
		return 4
	case KindNetwork:
		return 5
	case KindCluster:
		return 6
	case KindSecret:
		return 7
	case KindResource:
		return 8
	case KindExtension:
		return 9
	case KindConfig:
		return 10
	case KindVolume:
		return 11
	}
	return 0
}

// kindOfTarget returns the kind whose target is num, or zero.
func kindOfTarget(num protowire.Number) Kind {
	for k := KindNode; k <= KindResource; k++ {
		if k.target() == num {
			return k
		}
	}
	return 0
}

// object returns a new object of this kind with only its ID set.
func (k Kind) object(id string) Object {
	switch k {
	case KindNode:
		return &api.Node{Id: id}
	case KindService:
		return &api.Service{Id: id}
	case KindTask:
		return &api.Task{Id: id}
	case KindNetwork:
		return &api.Network{Id: id}
	case KindCluster:
		return &api.Cluster{Id: id}
	case KindSecret:
		return &api.Secret{Id: id}
	case KindConfig:
		return &api.Config{Id: id}
	case KindVolume:
		return &api.Volume{Id: id}
	case KindExtension:
		return &api.Extension{Id: id}
	case KindResource:
		return &api.Resource{Id: id}
	}
	return nil
}

func newAction(kind api.StoreActionKind, o Object) *api.StoreAction {
	a := &api.StoreAction{Action: kind}
	switch o := o.(type) {
	case *api.Node:
		a.Target = &api.StoreAction_Node{Node: o}
	case *api.Service:
		a.Target = &api.StoreAction_Service{Service: o}
	case *api.Task:
		a.Target = &api.StoreAction_Task{Task: o}
	case *api.Network:
		a.Target = &api.StoreAction_Network{Network: o}
	case *api.Cluster:
		a.Target = &api.StoreAction_Cluster{Cluster: o}
	case *api.Secret:
		a.Target = &api.StoreAction_Secret{Secret: o}
	case *api.Config:
		a.Target = &api.StoreAction_Config{Config: o}
	case *api.Volume:
		a.Target = &api.StoreAction_Volume{Volume: o}
	case *api.Extension:
		a.Target = &api.StoreAction_Extension{Extension: o}
	case *api.Resource:
		a.Target = &api.StoreAction_Resource{Resource: o}
	}
	return a
}
