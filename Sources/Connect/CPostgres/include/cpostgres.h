// libpq, loaded at first use. Each function is that of libpq, and may be called once apus_pg_load has succeeded.
#pragma once

struct apus_pg_connection;
struct apus_pg_result;

// Returns NULL if libpq 14 or later is there. Otherwise it says what is missing, and what to install.
const char *apus_pg_load(void);

// Keeps libpq from printing the server's notices.
void apus_pg_ignore_notices(struct apus_pg_connection *connection);

// Removes the variable from the environment, where libpq would find it. Call it before there are other threads.
void apus_pg_unset(const char *variable);

// Opens the pipe by which another thread ends apus_pg_wait. Returns 0, or an error number.
int apus_pg_open_interrupter(int *reading, int *writing);
void apus_pg_interrupt(int writing);
void apus_pg_close_interrupter(int reading, int writing);

// Waits until libpq can go on. Returns 1 then, 0 after the time or a signal, and -1 once it has been interrupted.
int apus_pg_wait(struct apus_pg_connection *connection, _Bool reads, _Bool writes, int interrupter, int milliseconds);

// How many bytes the socket has taken that the other side has not acknowledged. It is 0 where the system does not tell.
int apus_pg_unsent(struct apus_pg_connection *connection);

// Writes the host's numeric addresses, each with a space after it, or nothing if it has none. It blocks.
void apus_pg_addresses(const char *host, char *text, int size);

int apus_pg_library_version(void);
struct apus_pg_connection *apus_pg_connect_start(const char *const *keys, const char *const *values, int
        expands);
int apus_pg_connect_poll(struct apus_pg_connection *connection);
int apus_pg_status(struct apus_pg_connection *connection);
int apus_pg_server_version(struct apus_pg_connection *connection);
int apus_pg_backend_pid(struct apus_pg_connection *connection);
int apus_pg_socket(struct apus_pg_connection *connection);
int apus_pg_set_nonblocking(struct apus_pg_connection *connection, int is_on);
const char *apus_pg_error_message(struct apus_pg_connection *connection);
void apus_pg_finish(struct apus_pg_connection *connection);
int apus_pg_send_query(struct apus_pg_connection *connection, const char *text);
int apus_pg_send_query_parameters(struct apus_pg_connection *connection, const char *text, int count, const
        unsigned *types, const char *const *values, const int *lengths, const int *formats, int result_format);
int apus_pg_send_prepare(struct apus_pg_connection *connection, const char *name, const char *text, int count,
        const unsigned *types);
int apus_pg_send_prepared(struct apus_pg_connection *connection, const char *name, int count, const char *const
        *values, const int *lengths, const int *formats, int result_format);
int apus_pg_consume_input(struct apus_pg_connection *connection);
int apus_pg_is_busy(struct apus_pg_connection *connection);
int apus_pg_flush(struct apus_pg_connection *connection);
struct apus_pg_result *apus_pg_next_result(struct apus_pg_connection *connection);
int apus_pg_result_status(const struct apus_pg_result *result);
const char *apus_pg_error_field(const struct apus_pg_result *result, int field);
int apus_pg_row_count(const struct apus_pg_result *result);
int apus_pg_column_count(const struct apus_pg_result *result);
const char *apus_pg_column_name(const struct apus_pg_result *result, int column);
unsigned apus_pg_column_type(const struct apus_pg_result *result, int column);
int apus_pg_column_modifier(const struct apus_pg_result *result, int column);
const char *apus_pg_value(const struct apus_pg_result *result, int row, int column);
int apus_pg_length(const struct apus_pg_result *result, int row, int column);
int apus_pg_is_null(const struct apus_pg_result *result, int row, int column);
const char *apus_pg_affected_rows(struct apus_pg_result *result);
void apus_pg_clear(struct apus_pg_result *result);
int apus_pg_get_copy_data(struct apus_pg_connection *connection, char **data, int is_asynchronous);
int apus_pg_put_copy_data(struct apus_pg_connection *connection, const char *data, int count);
void apus_pg_free(void *memory);
int apus_pg_enter_pipeline(struct apus_pg_connection *connection);
int apus_pg_sync_pipeline(struct apus_pg_connection *connection);
int apus_pg_exit_pipeline(struct apus_pg_connection *connection);
