//go:build !linux

package nftables

import "errors"

// HasRules reports whether the table exists and is not flushed.
func (Table) HasRules() bool { return false }

// HasIPv4Rules is like [Table.HasRules] for another program's table of the family ip.
func HasIPv4Rules(string) (bool, error) { return false, errors.ErrUnsupported }

// Generation returns a number that changes with every change to any table.
func Generation() (uint32, error) { return 0, errors.ErrUnsupported }

// Delete succeeds if there is no table.
func (Table) Delete() error { return errors.ErrUnsupported }
