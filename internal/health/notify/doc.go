// Package notify sends the problems of the health report to webhooks, and serves skep.v1.Notifications.
//
//   - A receiver gets one message when a warning has lasted or keeps returning, and one when it is gone.
//     In between it hears when the problem becomes critical, and daily while it is.
//     Problems are compared by ID and severity. One that another problem causes is part of that one's message.
//   - It also gets each piece of news about automatic updates once.
//   - The queue holds one message per change. The chat formats combine them when they are sent.
//   - A message that a receiver rejects is shortened or dropped, and does not hold up the later ones.
//   - Each receiver's open problems and undelivered messages are stored, so a new leader continues them.
//     A message is repeated, with the same ID, only if the leader could not learn or store its delivery.
//   - The leader works from memory and stores afterwards, so it still reports a disk that is full.
//   - Memory and stored data are bounded. Without a receiver, there is no timer and no write.
//   - No response, error or log line contains any part of a URL.
package notify
