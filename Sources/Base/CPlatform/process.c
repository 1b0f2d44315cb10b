// The calls about the process, its clocks and its threads that are the same on every system.
#include "system.h"
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <termios.h>
#include <time.h>
#include <unistd.h>

// MARK: The process

const char *apus_error_text(int code) { return strerror(code); }

const char *apus_variable(const char *name) { return getenv(name); }
void apus_set_variable(const char *name, const char *value) { setenv(name, value, 1); }

int apus_host_name(char *name, size_t size) { return CHECKED(gethostname(name, size)); }
int apus_process_id(void) { return getpid(); }
uint32_t apus_user(void) { return geteuid(); }
uint32_t apus_group(void) { return getegid(); }

void apus_exit(int code) { exit(code); }
void apus_exit_immediately(int code) { _exit(code); }

char *apus_copy_text(const char *text) { return strdup(text); }
void apus_free(void *memory) { free(memory); }

// MARK: Limits

static long within(rlim_t limit, long most) { return limit < (rlim_t)most ? (long)limit : most; }

long apus_descriptor_limit(void) {
    struct rlimit limit;
    return getrlimit(RLIMIT_NOFILE, &limit) == 0 ? within(limit.rlim_cur, apus_most_descriptors) : 1024;
}

void apus_raise_descriptor_limit(void) {
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
    rlim_t wanted = (rlim_t)within(limit.rlim_max, apus_most_descriptors);
    if (wanted <= limit.rlim_cur) return;
    limit.rlim_cur = wanted;
    setrlimit(RLIMIT_NOFILE, &limit);
}

int64_t apus_machine_memory(void) {
    long pages = sysconf(_SC_PHYS_PAGES), bytes;
    return pages <= 0 || __builtin_mul_overflow(pages, (long)getpagesize(), &bytes) ? INT64_MAX : bytes;
}

int64_t apus_address_limit(void) {
    struct rlimit limit;
    return getrlimit(RLIMIT_AS, &limit) == 0 ? within(limit.rlim_cur, INT64_MAX) : INT64_MAX;
}

// MARK: The terminal

static struct termios before_question;

_Bool apus_is_terminal(int descriptor) { return isatty(descriptor) == 1; }

int apus_begin_question(_Bool hides_answer) {
    if (tcgetattr(STDIN_FILENO, &before_question) != 0) return -errno;
    struct termios mode = before_question;
    if (hides_answer) mode.c_lflag = (mode.c_lflag & ~(tcflag_t)ECHO) | ECHONL;
    return CHECKED(tcsetattr(STDIN_FILENO, TCSANOW, &mode));
}

void apus_end_question(void) { tcsetattr(STDIN_FILENO, TCSANOW, &before_question); }

// MARK: Clocks

int64_t apus_wall_milliseconds(void) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

_Static_assert(CLOCKS_PER_SEC == 1000000, "clock counts microseconds");
int64_t apus_processor_microseconds(void) { return (int64_t)clock(); }

void apus_sleep(int64_t seconds, long nanoseconds) {
    struct timespec wanted = {.tv_sec = seconds, .tv_nsec = nanoseconds}, rest;
    while (nanosleep(&wanted, &rest) != 0 && errno == EINTR) wanted = rest;
}

long apus_time_stamp(char *text, size_t size) {
    time_t now = time(NULL);
    struct tm parts;
    return gmtime_r(&now, &parts) ? (long)strftime(text, size, "%Y-%m-%dT%H:%M:%SZ", &parts) : 0;
}

// MARK: Threads

int apus_start_thread(void *(*body)(void *), void *argument, uintptr_t *thread) {
    pthread_attr_t attributes;
    pthread_t started;
    int code = pthread_attr_init(&attributes);
    if (code) return -code;
    if (apus_thread_stack_bytes) pthread_attr_setstacksize(&attributes, apus_thread_stack_bytes);
    code = pthread_create(&started, &attributes, body, argument);
    pthread_attr_destroy(&attributes);
    if (code == 0) *thread = (uintptr_t)started;
    return -code;
}

void apus_join_thread(uintptr_t thread) { pthread_join((pthread_t)thread, NULL); }
void apus_detach_thread(uintptr_t thread) { pthread_detach((pthread_t)thread); }
uintptr_t apus_current_thread(void) { return (uintptr_t)pthread_self(); }

int apus_create_thread_slot(void (*release)(void *), uintptr_t *slot) {
    pthread_key_t key;
    int code = pthread_key_create(&key, release);
    if (code == 0) *slot = key;
    return -code;
}

void *apus_thread_value(uintptr_t slot) { return pthread_getspecific((pthread_key_t)slot); }
void apus_set_thread_value(uintptr_t slot, void *value) { pthread_setspecific((pthread_key_t)slot, value); }
