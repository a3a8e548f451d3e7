// Package datacmd has the commands volume and backup. The commands for stacks and nodes reuse its moves and its reports of restores.
package datacmd
