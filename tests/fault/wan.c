/* A long line for the tests: `wan DEVICE MICROSECONDS` gives each packet that is routed to a TUN device back to the kernel so much later.
 * The kernel's own netem is missing on many machines. */
#define _GNU_SOURCE /* ppoll */
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

#define PACKETS 65536u /* on the line at a time */

static struct packet {
    int64_t due_ns;
    ssize_t size;
    char    bytes[1500];
} line[PACKETS];

static int64_t now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * INT64_C(1000000000) + now.tv_nsec;
}

static void carry(int device, int64_t delay_ns)
{
    for (uint32_t first = 0, end = 0;;) {
        struct packet *next = &line[end % PACKETS];
        while (end - first < PACKETS &&
               (next->size = read(device, next->bytes, sizeof(next->bytes))) > 0) {
            next->due_ns = now_ns() + delay_ns;
            next = &line[++end % PACKETS];
        }
        for (; first != end && line[first % PACKETS].due_ns <= now_ns(); first++) {
            (void)!write(device, line[first % PACKETS].bytes, (size_t)line[first % PACKETS].size);
        }
        int64_t         left_ns = line[first % PACKETS].due_ns - now_ns();
        struct timespec left = {.tv_nsec = left_ns < 0 ? 0 : left_ns};
        struct pollfd   readable = {.fd = device, .events = POLLIN};
        ppoll(&readable, 1, first == end ? NULL : &left, NULL);
    }
}

int main(int argc, char **argv)
{
    struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};
    int          device = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    snprintf(request.ifr_name, sizeof(request.ifr_name), "%s", argc == 3 ? argv[1] : "");
    if (argc != 3 || device < 0 || ioctl(device, TUNSETIFF, &request) != 0) {
        perror("wan DEVICE MICROSECONDS");
        return 1;
    }
    carry(device, strtol(argv[2], NULL, 10) * 1000);
}
