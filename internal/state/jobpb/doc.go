// Package jobpb defines the stored record of the runs of a stack's job.
package jobpb
