// Package cron computes the times of a cron expression in a time zone.
//
// [Schedule.Next] is always later than its argument. When the zone's offset changes, a schedule for
// certain hours runs once in a repeated hour, and at the end of a skipped one. A schedule for every
// hour keeps its interval instead.
package cron
