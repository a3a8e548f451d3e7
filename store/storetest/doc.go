// Package storetest tests store views against random histories.
//
// A view whose state does not compare with reflect.DeepEqual has a method
// Equal(store.View) bool.
package storetest
