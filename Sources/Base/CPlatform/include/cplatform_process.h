// The process, its clocks, threads and signals.
#ifndef APUS_CPLATFORM_PROCESS_H
#define APUS_CPLATFORM_PROCESS_H

#include <stddef.h>
#include <stdint.h>

// MARK: The process

const char *apus_error_text(int code);

// NULL if the variable is not set.
const char *apus_variable(const char *name);
void apus_set_variable(const char *name, const char *value);
// Each entry is NAME=VALUE, and the last is NULL.
char **apus_environment(void);

// The real path of this program's file, which the caller frees with apus_free; or NULL.
char *apus_program_path(void);
int apus_host_name(char *name, size_t size);
int apus_process_id(void);
uint32_t apus_user(void);
uint32_t apus_group(void);
int apus_allowed_processors(void);

// How many descriptors may be open at a time.
long apus_descriptor_limit(void);
void apus_raise_descriptor_limit(void);

_Noreturn void apus_exit(int code);
// Runs no exit handlers.
_Noreturn void apus_exit_immediately(int code);

_Bool apus_is_terminal(int descriptor);
// Prepares the terminal of standard input for one answer, until apus_end_question. For one thread.
int apus_begin_question(_Bool hides_answer);
void apus_end_question(void);

// Loads version `version` of the shared library lib`name`, and returns its handle. If that fails, it returns NULL
// and writes the reason into `problem`. `formula` is Homebrew's name for the library.
void *apus_load_library(const char *name, int version, const char *formula, char *problem, size_t size);

// Writes how to install a library: as the package `debian` on Linux, or as Homebrew's `formula` on macOS.
void apus_install_advice(const char *debian, const char *formula, char *advice, size_t size);

// MARK: Clocks

// It stands still while the machine sleeps.
int64_t apus_monotonic_nanoseconds(void);
int64_t apus_wall_milliseconds(void);
// The processor time of all threads of this process.
int64_t apus_processor_microseconds(void);
void apus_sleep(int64_t seconds, long nanoseconds);
// Writes the time in UTC, as 2026-01-31T23:59:59Z. Returns its length.
long apus_time_stamp(char *text, size_t size);

// MARK: Threads

int apus_start_thread(void *(*body)(void *), void *argument, uintptr_t *thread);
void apus_join_thread(uintptr_t thread);
void apus_detach_thread(uintptr_t thread);
// Never 0.
uintptr_t apus_current_thread(void);

// Names the calling thread, in at most 15 bytes, for the operator's tools.
void apus_name_thread(const char *name);
// Leaves SIGPIPE and the signals that are sent to the process to other threads.
void apus_block_signals_in_thread(void);
// A hint that makes the calling thread nicer to others, by so many steps.
void apus_lower_priority(int steps);

// A slot that holds one pointer for each thread. `release` is called when a thread that has set it ends.
int apus_create_thread_slot(void (*release)(void *), uintptr_t *slot);
void *apus_thread_value(uintptr_t slot);
void apus_set_thread_value(uintptr_t slot, void *value);

// MARK: Signals

// A write to a closed pipe or socket fails with EPIPE from here on.
void apus_ignore_closed_pipes(void);

// Keeps SIGTERM, SIGINT and SIGHUP for apus_wait_for_stop, in this thread and all that it starts later. An ignored
// SIGHUP stays ignored.
void apus_catch_stop_signals(void);
void apus_wait_for_stop(void);
void apus_request_stop(void);

#endif
