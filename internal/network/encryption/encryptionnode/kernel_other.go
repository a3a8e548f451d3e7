//go:build !linux

package encryptionnode

import (
	"context"
	"errors"

	"skep/api/skep"
)

func kernelHasWireGuard() bool { return false }

func keepDevice(context.Context, string, *skep.WireGuardPlan) (int, error) {
	return 0, errors.ErrUnsupported
}

func removeDevice(string) error { return nil }

func keepRoutes(int, *skep.SavedWireGuard) error { return errors.ErrUnsupported }

func removeRoutes() error { return nil }

func linkWith(string) int { return 0 }

func pathOf(string) path { return path{} }
