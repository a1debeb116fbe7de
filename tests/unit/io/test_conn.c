/* The order in which a loop reads, hands out and sends, on real sockets without TLS. */
#include "test_util.h"

#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "io/conn.h"

#define N (RF_READS_MAX + 8)

struct end {
    struct fixture *fixture;
    struct rf_conn *conn; /* NULL: closed */
    int             fd, other;
    struct rf_buf   got;
    size_t          got_at_end;
};

struct fixture {
    struct rf_loop loop;
    struct end     ends[N];
    uint32_t       n_data;
    uint32_t unread_at_first; /* sockets that were not read when the first bytes were handed out */
    void (*on_data)(struct fixture *fixture, struct end *end);
};

static int waiting_in(int fd)
{
    int n = 0;
    assert_int_equal(0, ioctl(fd, FIONREAD, &n));
    return n;
}

static void on_ready(struct rf_conn *conn)
{
    (void)conn;
}

static size_t on_data(struct rf_conn *conn, struct rf_slice bytes)
{
    struct end     *end = rf_conn_user(conn);
    struct fixture *fixture = end->fixture;
    for (uint32_t i = 0; i < N && fixture->n_data == 0; i++) {
        fixture->unread_at_first += waiting_in(fixture->ends[i].fd) != 0;
    }
    fixture->n_data++;
    rf_buf_append_slice(&end->got, bytes);
    if (fixture->on_data != NULL) {
        fixture->on_data(fixture, end);
    }
    return bytes.size;
}

static void on_end(struct rf_conn *conn)
{
    struct end *end = rf_conn_user(conn);
    end->got_at_end = end->got.size;
    rf_conn_close(conn, "");
}

static void on_close(struct rf_conn *conn, const char *why)
{
    (void)why;
    ((struct end *)rf_conn_user(conn))->conn = NULL;
}

static void make(struct fixture *fixture)
{
    static const struct rf_conn_callbacks callbacks = {
        .on_ready = on_ready, .on_data = on_data, .on_end = on_end, .on_close = on_close};
    *fixture = (struct fixture){0};
    assert_rc_ok(rf_loop_init(&fixture->loop));
    for (struct end *end = fixture->ends; end < fixture->ends + N; end++) {
        int fds[2];
        assert_int_equal(0, socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds));
        *end = (struct end){.fixture = fixture, .fd = fds[0], .other = fds[1]};
        end->conn = rf_conn_accept(&fixture->loop, fds[0], NULL, &callbacks, end);
        assert_non_null(end->conn);
    }
}

static void abort_others(struct fixture *fixture, struct end *but)
{
    for (struct end *end = fixture->ends; end < fixture->ends + N; end++) {
        if (end != but && end->conn != NULL) {
            rf_conn_abort(end->conn, "");
        }
    }
}

static void drop(struct fixture *fixture)
{
    abort_others(fixture, NULL);
    uv_run(&fixture->loop.uv, UV_RUN_DEFAULT);
    rf_loop_fini(&fixture->loop);
    for (uint32_t i = 0; i < N; i++) {
        close(fixture->ends[i].other);
        rf_buf_fini(&fixture->ends[i].got);
    }
}

/* Each of the first n connections gets its number. */
static void send_numbers(struct fixture *fixture, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        assert_int_equal(sizeof(i), write(fixture->ends[i].other, &i, sizeof(i)));
    }
}

static void turn(struct fixture *fixture)
{
    uv_run(&fixture->loop.uv, UV_RUN_NOWAIT);
}

static void many_sockets_are_read_before_bytes_are_handed_out(void **state)
{
    struct fixture fixture;
    (void)state;
    make(&fixture);
    send_numbers(&fixture, N);
    turn(&fixture);
    assert_int_equal(N - RF_READS_MAX, fixture.unread_at_first);
    for (uint32_t i = 0; i < N; i++) {
        assert_int_equal(sizeof(i), fixture.ends[i].got.size);
        assert_memory_equal(&i, fixture.ends[i].got.data, sizeof(i));
    }
    drop(&fixture);
}

static void a_connection_that_is_closed_after_its_read_gets_no_bytes(void **state)
{
    struct fixture fixture;
    (void)state;
    make(&fixture);
    fixture.on_data = abort_others;
    send_numbers(&fixture, 5);
    turn(&fixture);
    assert_int_equal(0, fixture.unread_at_first);
    assert_int_equal(1, fixture.n_data);
    assert_int_equal(1, fixture.loop.n_conns);
    drop(&fixture);
}

static void the_end_comes_after_the_last_bytes(void **state)
{
    struct fixture fixture;
    (void)state;
    make(&fixture);
    send_numbers(&fixture, 1);
    assert_int_equal(0, shutdown(fixture.ends[0].other, SHUT_RDWR));
    while (fixture.ends[0].conn != NULL) {
        turn(&fixture);
    }
    assert_int_equal(sizeof(uint32_t), fixture.ends[0].got_at_end);
    drop(&fixture);
}

static void write_to_last(struct fixture *fixture, struct end *end)
{
    (void)end;
    rf_buf_append_str(rf_conn_out(fixture->ends[N - 1].conn), "x");
}

/* Lets n connections cause one byte each for the last one. Returns whether these waited for more than one turn. */
static bool output_gathers(struct fixture *fixture, uint32_t n)
{
    char bytes[N];
    int  other = fixture->ends[N - 1].other;
    send_numbers(fixture, n);
    turn(fixture);
    turn(fixture); /* output is sent before a turn polls */
    bool waited = waiting_in(other) == 0;
    turn(fixture);
    assert_int_equal(n, read(other, bytes, sizeof(bytes)));
    return waited;
}

/* A turn that takes long sends at once. So the test repeats until one was short. */
static void a_link_waits_only_while_input_keeps_coming(void **state)
{
    struct fixture fixture;
    bool           waited = false;
    (void)state;
    make(&fixture);
    send_numbers(&fixture, N); /* a plain connection is ready after its first bytes */
    turn(&fixture);
    turn(&fixture);
    turn(&fixture);
    rf_conn_gather(fixture.ends[N - 1].conn);
    fixture.on_data = write_to_last;
    for (uint32_t i = 0; i < 100000 && !waited; i++) {
        assert_false(output_gathers(&fixture, 2));
        waited = output_gathers(&fixture, 3);
    }
    assert_true(waited);
    drop(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(many_sockets_are_read_before_bytes_are_handed_out),
        cmocka_unit_test(a_connection_that_is_closed_after_its_read_gets_no_bytes),
        cmocka_unit_test(the_end_comes_after_the_last_bytes),
        cmocka_unit_test(a_link_waits_only_while_input_keeps_coming),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
