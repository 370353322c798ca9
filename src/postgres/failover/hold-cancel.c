/*
 * Keeps a cancel request from ending a commit's wait for a standby (roadmap/0030-held-cancels.md). PostgreSQL
 * would report success for a commit that no standby has.
 *
 * The few symbols are declared here, so that one file without headers serves every tested major and C library.
 */
#include <stdbool.h>

enum { SIG_BLOCK = 0, SIG_UNBLOCK = 1, SIGINT = 2 };
enum { XACT_EVENT_PRE_COMMIT = 5, XACT_EVENT_PARALLEL_PRE_COMMIT = 6, XACT_EVENT_PRE_PREPARE = 7 };
enum { PGC_POSTMASTER = 1, PGC_S_ARGV = 4 };
typedef void Utility(void *, const char *, bool, int, void *, void *, void *, void *);

extern int sigprocmask(int, const unsigned long *, void *), atoi(const char *), strcmp(const char *, const char *);
extern char *strstr(const char *, const char *);
extern volatile int InterruptPending, QueryCancelPending;
extern Utility *ProcessUtility_hook, standard_ProcessUtility;
extern void ProcessInterrupts(void), RegisterXactCallback(void (*)(int, void *), void *);
extern void SetConfigOption(const char *, const char *, int, int);
extern const char *GetConfigOption(const char *, bool, bool), *GetCommandTagName(int);
extern int CreateCommandTag(void *);
extern unsigned GetTopTransactionIdIfAny(void);
extern long GetCurrentStatementStartTimestamp(void);

static const unsigned long cancel_signal[16] = {1UL << (SIGINT - 1)};
static bool is_held;
/* The start of the last statement whose cancel was held back. */
static long cancelled_statement;
static Utility *next_utility;

/* A cancel that has come so far rolls the transaction back. A later one waits until the commit has ended. */
static void hold(void) {
  sigprocmask(SIG_BLOCK, cancel_signal, 0);
  is_held = true;
  if (cancelled_statement && cancelled_statement == GetCurrentStatementStartTimestamp())
    InterruptPending = QueryCancelPending = true;
  cancelled_statement = 0;
  if (InterruptPending) ProcessInterrupts();
  QueryCancelPending = false;
}

/* A cancel that was held back must not fail what has committed. It ends a procedure at its next commit. */
static void release(void) {
  sigprocmask(SIG_UNBLOCK, cancel_signal, 0);
  is_held = false;
  if (QueryCancelPending) cancelled_statement = GetCurrentStatementStartTimestamp();
  QueryCancelPending = false;
}

static void on_transaction(int event, void *unused) {
  bool begins = event >= XACT_EVENT_PRE_COMMIT;
  if (begins && event != XACT_EVENT_PARALLEL_PRE_COMMIT && GetTopTransactionIdIfAny() != 0) hold();
  if (!begins && is_held) release();
}

/* COMMIT PREPARED waits too, but has no event. The end of the transaction around it releases the signal. */
static void on_utility(void *plan, const char *sql, bool is_shared, int context, void *parameters,
                       void *environment, void *receiver, void *completion) {
  if (strcmp(GetCommandTagName(CreateCommandTag(plan)), "COMMIT PREPARED") == 0) hold();
  next_utility(plan, sql, is_shared, context, parameters, environment, receiver, completion);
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
}
