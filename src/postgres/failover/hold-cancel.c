/*
 * Keeps a cancel request from ending a commit's wait for a standby (roadmap/0030-held-cancels.md). PostgreSQL
 * would report success for a commit that no standby has. It also sends the clients of a closed server on to their
 * next host (roadmap/0031-closed-servers.md).
 *
 * The few symbols are declared here, so that one file without headers serves every tested major and C library.
 */
#include <stdbool.h>

enum { SIGINT = 2, SA_RESTART = 0x10000000 };
enum { XACT_EVENT_PRE_COMMIT = 5, XACT_EVENT_PARALLEL_PRE_COMMIT = 6 };
enum { PGC_POSTMASTER = 1, PGC_S_ARGV = 4 };
#define SQLSTATE(a, b, c, d, e) (a - '0' + ((b - '0') << 6) + ((c - '0') << 12) + ((d - '0') << 18) + ((e - '0') << 24))
enum { LOGIN_REJECTED = SQLSTATE('2', '8', '0', '0', '0'), CANNOT_CONNECT_NOW = SQLSTATE('5', '7', 'P', '0', '3') };
struct sigaction { void (*handler)(int); unsigned long mask[16]; int flags; void (*restorer)(void); };
typedef void Utility(void *, const char *, bool, int, void *, void *, void *, void *), Executor(void *, int);
typedef void Logger(void *);

extern int sigaction(int, const struct sigaction *, struct sigaction *), raise(int), atoi(const char *);
extern char *strstr(const char *, const char *);
extern volatile int InterruptPending, QueryCancelPending;
extern Utility *ProcessUtility_hook, standard_ProcessUtility;
extern Executor *ExecutorStart_hook, standard_ExecutorStart;
extern void ProcessInterrupts(void), RegisterXactCallback(void (*)(int, void *), void *);
extern void SetConfigOption(const char *, const char *, int, int);
extern const char *GetConfigOption(const char *, bool, bool), *GetCommandTagName(int);
extern int CreateCommandTag(void *);
extern bool IsTransactionBlock(void);
extern unsigned GetTopTransactionIdIfAny(void);
extern long GetCurrentStatementStartTimestamp(void);
extern Logger *emit_log_hook;
extern bool ClientAuthInProgress;
extern int geterrcode(void), errcode(int), errhint(const char *, ...);

static bool is_held;
static volatile int was_signalled;
static struct sigaction usual_action;
/* The start of the last statement whose cancel was held back. */
static long cancelled_statement;
static Utility *next_utility;
static Executor *next_executor;
static Logger *next_logger;

static void note_signal(int signal) { was_signalled = true; }

static void set_cancel_aside(void) {
  if (QueryCancelPending) cancelled_statement = GetCurrentStatementStartTimestamp();
  QueryCancelPending = false;
}

/*
 * The handler is replaced, because another thread would take a blocked signal. This must raise no error, because
 * a foreign server may have committed already.
 */
static void hold(void) {
  static const struct sigaction noting = {note_signal, {0}, SA_RESTART, 0};
  if (!is_held) sigaction(SIGINT, &noting, &usual_action);
  is_held = true;
  set_cancel_aside();
}

/* The signal is passed on, because it means something else to some workers. It must not fail what has committed. */
static void release(void) {
  sigaction(SIGINT, &usual_action, 0);
  if (was_signalled) raise(SIGINT);
  is_held = was_signalled = false;
  set_cancel_aside();
}

/* A statement that goes on after a commit, as a procedure does, gets its cancel before it begins more work. */
static void resume_cancel(void) {
  if (!cancelled_statement || is_held) return;
  bool is_same_statement = cancelled_statement == GetCurrentStatementStartTimestamp();
  cancelled_statement = 0;
  if (!is_same_statement) return;
  InterruptPending = QueryCancelPending = true;
  ProcessInterrupts();
}

static void on_transaction(int event, void *unused) {
  bool begins = event >= XACT_EVENT_PRE_COMMIT;
  if (begins && event != XACT_EVENT_PARALLEL_PRE_COMMIT && GetTopTransactionIdIfAny() != 0) hold();
  if (!begins && is_held) release();
}

static void on_executor(void *query, int flags) {
  resume_cancel();
  next_executor(query, flags);
}

/* COMMIT PREPARED and ROLLBACK PREPARED wait without an event. The transaction around them ends the hold. */
static void on_utility(void *plan, const char *sql, bool is_shared, int context, void *parameters,
                       void *environment, void *receiver, void *completion) {
  resume_cancel();
  if (!IsTransactionBlock() && strstr(GetCommandTagName(CreateCommandTag(plan)), " PREPARED")) hold();
  next_utility(plan, sql, is_shared, context, parameters, environment, receiver, completion);
}

/*
 * libpq tries its next host after "cannot connect now", but not after a rejection by pg_hba.conf. This hook runs
 * before the error is sent, and the rules alone decide who is rejected.
 */
static void on_log(void *error) {
  if (ClientAuthInProgress && geterrcode() == LOGIN_REJECTED) {
    const char *closed = GetConfigOption("guacamole.closed", true, false);
    if (closed && *closed) {
      errcode(CANNOT_CONNECT_NOW);
      errhint("This server admits no application while it may show unconfirmed commits. See 'guacamole status'.");
    }
  }
  if (next_logger) next_logger(error);
}

/* PostgreSQL refuses the module unless this matches its own build, so an untested major gets the number 0. */
const void *Pg_magic_func(void) {
  static struct { int size, version, limits[4]; char vendor[32]; const char *name, *release; } magic = {
      0, 0, {100, 32, 64, true}, "PostgreSQL", "guacamole_hold_cancel", 0};
  int major = atoi(GetConfigOption("server_version_num", false, false)) / 10000;
  magic.size = major >= 18 ? sizeof magic : sizeof magic - 2 * sizeof(char *);
  magic.version = major >= 15 && major <= NEWEST_TESTED_MAJOR ? major * 100 : 0;
  return &magic;
}

void _PG_init(void) {
  /* The list must equal the operator's again, or each reload would report an error and a pending restart. */
  static const char own_end[] = "hold-cancel.so\"";
  const char *own = strstr(GetConfigOption("shared_preload_libraries", false, false), own_end);
  const char *rest = own ? own + sizeof own_end - 1 : 0;
  if (rest) SetConfigOption("shared_preload_libraries", rest + (*rest == ','), PGC_POSTMASTER, PGC_S_ARGV);
  RegisterXactCallback(on_transaction, 0);
  next_utility = ProcessUtility_hook ? ProcessUtility_hook : standard_ProcessUtility;
  ProcessUtility_hook = on_utility;
  next_executor = ExecutorStart_hook ? ExecutorStart_hook : standard_ExecutorStart;
  ExecutorStart_hook = on_executor;
  next_logger = emit_log_hook;
  emit_log_hook = on_log;
}
