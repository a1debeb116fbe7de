/* Process 1 of a container inherits all orphans, and the kernel drops the signals that would end it, even its own SIGABRT. */
#ifndef RF_SERVER_FIRST_PROCESS_H
#define RF_SERVER_FIRST_PROCESS_H

/* As process 1, returns only in a child. The parent passes signals on, reaps orphans, and ends with the child's exit code, or with 128
 * and its signal. Thread: the only one. */
void rf_leave_first_process(void);

#endif
