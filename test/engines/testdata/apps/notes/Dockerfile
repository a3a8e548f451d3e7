FROM localhost:1/node:stable
WORKDIR /app
COPY package.json server.js ./
CMD ["npm", "start"]
