// The server sends an event every few seconds, so a longer silence means a dead connection.
const silenceLimit = 12000;
const retryDelay = 1000;
const noResponse = "the manager does not respond";

// follow reads server-sent events from url and reconnects until signal is aborted or an event has
// "end". It uses fetch because EventSource can neither send a token nor report a status.
export async function follow(url, token, signal, { opened, received, failed, rejected }) {
  while (!signal.aborted) {
    const watchdog = new AbortController();
    let timer;
    const restartWatchdog = () => {
      clearTimeout(timer);
      timer = setTimeout(() => watchdog.abort(), silenceLimit);
    };
    let reason = noResponse;
    try {
      restartWatchdog();
      const response = await fetch(url, {
        headers: { Accept: "text/event-stream", Authorization: `Bearer ${token}` },
        signal: AbortSignal.any([signal, watchdog.signal]),
      });
      if (response.status === 401) return rejected(await response.text());
      if (response.ok) {
        opened?.();
        for await (const event of events(response.body)) {
          restartWatchdog();
          received(event);
          if (event.end) return;
        }
      } else {
        reason = (await response.text()).trim();
      }
    } catch {
      // A network error or the watchdog: report it below and try again.
    } finally {
      clearTimeout(timer);
    }
    if (!signal.aborted) failed(reason);
    await new Promise((resolve) => setTimeout(resolve, retryDelay));
  }
}

// refusalOf returns why url cannot be read with token, or "" if it can.
export async function refusalOf(url, token) {
  try {
    const response = await fetch(url, { headers: { Authorization: `Bearer ${token}` }, signal: AbortSignal.timeout(silenceLimit) });
    return response.ok ? "" : (await response.text()).trim() || noResponse;
  } catch {
    return noResponse;
  }
}

async function* events(body) {
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  for (let pending = ""; ; ) {
    const { value, done } = await reader.read();
    if (done) return;
    const parts = (pending + value).split("\n\n");
    pending = parts.pop();
    for (const part of parts) yield JSON.parse(part.slice("data: ".length));
  }
}
