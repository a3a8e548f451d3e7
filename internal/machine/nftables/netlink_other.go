//go:build !linux

package nftables

import "errors"

// HasRules reports whether the table exists and is not flushed.
func (Table) HasRules() bool { return false }

// Delete succeeds if there is no table.
func (Table) Delete() error { return errors.ErrUnsupported }
