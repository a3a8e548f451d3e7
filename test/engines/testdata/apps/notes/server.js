// Notes with uploads. Like most small applications, it has no health check and does not handle SIGTERM.
const crypto = require('crypto');
const fs = require('fs/promises');
const http = require('http');
const {promisify} = require('util');
const sqlite = require('sqlite3');
const {WebSocketServer} = require('ws');

const release = 'r1';
const digest = data => crypto.createHash('sha256').update(data).digest('hex');
const asset = `/assets/${digest(release)}.css`;
const db = new sqlite.Database('/data/notes.db');
const query = promisify(db.all.bind(db));

async function answer(request) {
  const note = request.url.match(/^\/notes\/(\w+)$/);
  if (note && request.method === 'POST') {
    await fs.writeFile(`/data/${note[1]}`, request);
    await query('INSERT INTO notes VALUES (?)', note[1]);
    return [200, 'saved'];
  }
  switch (request.url) {
    case '/':
      return [200, `<link rel="stylesheet" href="${asset}">release ${release}`];
    case asset:
      return [200, 'body {margin: 2em}'];
    case '/notes': {
      let list = '';
      for (const {id} of await query('SELECT id FROM notes')) {
        list += `${id} ${digest(await fs.readFile(`/data/${id}`))}\n`;
      }
      return [200, list];
    }
  }
  return [404, `not found in release ${release}`];
}

const server = http.createServer(async (request, response) => {
  const [status, body] = await answer(request).catch(error => [500, error.message]);
  response.writeHead(status).end(body);
});
new WebSocketServer({server, path: '/live'}).on('connection', socket => socket.on('error', console.error).send(release));
query('CREATE TABLE IF NOT EXISTS notes (id TEXT)').then(() => server.listen(3000));
