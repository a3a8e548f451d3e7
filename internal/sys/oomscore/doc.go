// Package oomscore keeps the processes that swarmd starts from inheriting its protection against the OOM killer.
// It also sets the score of a container whose engine has not.
package oomscore
