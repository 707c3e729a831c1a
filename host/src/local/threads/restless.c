// Creates threads, forks, runs programs and signals itself until its input ends. It aborts if anything goes wrong.
#include <assert.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

static atomic_long handled;

static void *work(void *value) { return value; }

static void handle(int signal) { handled += signal == SIGRTMIN; }

static void await_child(pid_t child) {
    int status;
    assert(waitpid(child, &status, 0) == child && status == 0);
}

static void create_thread(void) {
    pthread_t thread;
    void *result;
    assert(!pthread_create(&thread, NULL, work, &thread) && !pthread_join(thread, &result) && result == &thread);
}

static void end_child(void) { _exit(0); }

static void create_process(void) {
    pid_t child = fork();
    if (!child) {
        usleep(5000);
        end_child();
    }
    await_child(child);
}

static void become_true(void) { execlp("true", "true", NULL); }

static void run_program(void) {
    pid_t child = vfork();
    if (!child) become_true();
    await_child(child);
}

static void send_signal(void) {
    long before = handled;
    assert(!raise(SIGRTMIN) && handled == before + 1);
}

static void block_signals(void) {
    sigset_t all, now;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, NULL);
    pthread_sigmask(SIG_SETMASK, NULL, work(&now));
    assert(sigismember(&now, SIGTRAP));
}

static void *repeat(void *step) {
    for (;; usleep(3000)) ((void (*)(void))step)();
}

int main(void) {
    signal(SIGRTMIN, handle);
    void *steps[] = {create_thread, create_process, run_program, send_signal, block_signals};
    pthread_t thread;
    for (int i = 0; i < 5; i++) assert(!pthread_create(&thread, NULL, repeat, steps[i]));
    printf("%d\n", getpid());
    fflush(stdout);
    return getchar() != EOF;
}
