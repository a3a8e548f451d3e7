// Package userfile reads the files that a user passes to a command: with a size limit, in the
// encodings that editors produce, and in the format of docker's --env-file.
package userfile
