//go:build !race

package script

const timeoutFactor = 1
