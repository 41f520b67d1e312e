/* Fetches the page of a web server whose name is in /etc/hosts. */
int page(const char *name, const char *port);

/* Sends a GET request and prints the response body. */
int http_get(const char *location);

/* Acts as the task's log router and prints the log lines that it receives. */
int route(void);

/* Sends requests until one is throttled. */
int flood(const char *location);

/* Serves a Docker volume plugin on a Unix socket. */
int plugin(const char *path);

/* Runs comma-separated probe commands. Returns -1 if a command is unknown. */
int probe(int count, char **words);
