// Package sitehold keeps visitors from some services of a stack while a new version is judged, so that its data can be
// returned without the loss of an acknowledged write.
//
// A hold is stored, and only [Release] ends it, so it outlasts a leader and any restart. Package routing turns it into
// routes, and package sitecheck asks the proxies whether they use them. Meanwhile, the site checks ask only the tasks.
// [OtherWaysIn] lists what a hold cannot stop.
package sitehold
