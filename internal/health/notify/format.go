package notify

import (
	"encoding/json"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"skep/api/skep"
)

// Limits on the text of a message, in bytes. Discord rejects more than 2,000 characters. Slack splits more than
// 4,000, and ntfy turns more than 4,096 bytes into an attachment. Gotify has no limit of its own.
const discordLimit, chatLimit = 2000, 4000

// suppressEmbeds is the message flag with which Discord shows no previews of links.
const suppressEmbeds = 1 << 2

// The priorities of Gotify: its app makes a sound from 4, and pops up from 8.
const gotifyQuiet, gotifySound, gotifyPopUp = 3, 5, 8

// slackMessage is the body for an incoming webhook. The options are false, which turns them off.
type slackMessage struct {
	Text        string `json:"text"`
	Markup      bool   `json:"mrkdwn"`
	LinkNames   bool   `json:"link_names"`
	UnfurlLinks bool   `json:"unfurl_links"`
	UnfurlMedia bool   `json:"unfurl_media"`
}

type discordMessage struct {
	Content  string          `json:"content"`
	Flags    int             `json:"flags"`
	Mentions discordMentions `json:"allowed_mentions"`
}

// discordMentions lists the kinds of mentions that notify someone. An empty list allows none, and null all.
type discordMentions struct {
	Parse []string `json:"parse"`
}

// gotifyMessage is shown as plain text, because it names no content type.
type gotifyMessage struct {
	Title    string `json:"title"`
	Message  string `json:"message"`
	Priority int    `json:"priority"`
}

// isChat reports whether people read a receiver's messages. It then gets several in one request.
func isChat(to *skep.Receiver) bool { return to.GetFormat() != skep.Receiver_JSON }

// layoutOf returns how a chat receiver gets its text.
func layoutOf(to *skep.Receiver) layout {
	switch prefix := "[" + to.GetName() + "] "; to.GetFormat() {
	case skep.Receiver_SLACK:
		// Mentions and links are written in angle brackets. Compatible servers also act on a bare @name,
		// which the zero-width space prevents.
		return layout{prefix, strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "@", "@\u200b"), chatLimit}
	case skep.Receiver_DISCORD:
		var pairs []string
		for _, markup := range "\\*_~`|[<" {
			pairs = append(pairs, string(markup), `\`+string(markup))
		}
		return layout{prefix, strings.NewReplacer(pairs...), discordLimit}
	default:
		return layout{"", strings.NewReplacer(), chatLimit}
	}
}

// encode returns the body of a request in a receiver's format, and adds the headers and parameters that it needs.
func encode(to *skep.Receiver, b batch, header http.Header, target *url.URL) ([]byte, error) {
	header.Set("Content-Type", "application/json")
	if !isChat(to) {
		message := proto.CloneOf(b[0])
		message.Receiver = to.GetName()
		return protojson.Marshal(message)
	}
	b = b.worstFirst()
	text, urgency := layoutOf(to).text(b), urgencyOf(b[0])
	switch to.Format {
	case skep.Receiver_SLACK:
		return json.Marshal(slackMessage{Text: text})
	case skep.Receiver_DISCORD:
		query := target.Query()
		query.Set("wait", "true") // otherwise Discord reports success even if it does not save the message
		target.RawQuery = query.Encode()
		return json.Marshal(discordMessage{Content: text, Flags: suppressEmbeds, Mentions: discordMentions{[]string{}}})
	case skep.Receiver_GOTIFY:
		message := gotifyMessage{Title: to.Name, Message: text, Priority: gotifySound}
		if urgency == skep.Problem_CRITICAL {
			message.Priority = gotifyPopUp
		} else if isGoodNews(b[0]) {
			message.Priority = gotifyQuiet
		}
		return json.Marshal(message)
	default:
		header.Set("Content-Type", "text/plain; charset=utf-8")
		header.Set("Title", to.Name)
		if urgency >= skep.Problem_WARNING {
			header.Set("Priority", "high")
		}
		return []byte(text), nil
	}
}

var discordPath = regexp.MustCompile(`^/api/(v\d+/)?webhooks/\d+/[^/]+$`)

// likelyFormat returns the format that the service behind a receiver's URL needs, as far as the URL tells.
// Otherwise it returns the receiver's own.
func likelyFormat(r *skep.StoredReceiver) skep.Receiver_Format {
	switch u, err := url.Parse(r.Url); {
	case err != nil, r.Receiver.GetHeartbeat() != nil:
	case discordPath.MatchString(u.Path):
		return skep.Receiver_DISCORD
	case strings.HasSuffix(u.Path, "/message") && u.Query().Has("token"):
		return skep.Receiver_GOTIFY
	case u.Hostname() == "hooks.slack.com":
		return skep.Receiver_SLACK
	case u.Hostname() == "ntfy.sh":
		return skep.Receiver_NTFY
	}
	return r.Receiver.GetFormat()
}
