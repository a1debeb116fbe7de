/* The settings, URLs and XML of S3. No request is sent. */
#include "test_util.h"

#include <stdlib.h>

#include "cli/backup/s3/s3_signature.h"
#include "cli/backup/s3/s3_xml.h"

static struct rf_s3_settings settings;
static struct rf_err         refusal;

static int set_variables(void **state)
{
    (void)state;
    return clearenv() | setenv("HOME", "/nonexistent", 1) | setenv("AWS_ACCESS_KEY_ID", "id", 1) |
           setenv("AWS_SECRET_ACCESS_KEY", "secret", 1);
}

static void expect_url(const char *place, const char *endpoint, const char *expected)
{
    struct rf_buf url = {0};
    assert_true(rf_s3_settings_read(place, endpoint, &settings, &refusal));
    rf_s3_object_url(&settings, "a/b", &url);
    assert_string_equal((const char *)url.data, expected);
    rf_buf_fini(&url);
}

static void expect_refusal(const char *place, const char *endpoint, const char *part)
{
    assert_false(rf_s3_settings_read(place, endpoint, &settings, &refusal));
    assert_non_null(strstr(refusal.text, part));
    assert_null(strstr(refusal.text, "hidden"));
}

static void amazon_gets_virtual_hosts(void **state)
{
    (void)state;
    expect_url("s3://backups", NULL, "https://backups.s3.us-east-1.amazonaws.com/a/b");
    assert_false(settings.loopback);
    setenv("AWS_REGION", "eu-west-1", 1);
    expect_url("s3://backups/x y+ä//\r", NULL,
               "https://backups.s3.eu-west-1.amazonaws.com/x%20y%2B%C3%A4/a/b");
    expect_url("s3://my.backups/", NULL, "https://s3.eu-west-1.amazonaws.com/my.backups/a/b");
    setenv("AWS_REGION", "cn-north-1", 1);
    expect_url("s3://backups/p", NULL, "https://backups.s3.cn-north-1.amazonaws.com.cn/p/a/b");
    struct rf_buf url = {0};
    rf_s3_listing_url(&settings, "data/", rf_slice_str("1/+="), &url);
    assert_string_equal(
        (const char *)url.data,
        "https://backups.s3.cn-north-1.amazonaws.com.cn/"
        "?continuation-token=1%2F%2B%3D&encoding-type=url&list-type=2&prefix=p%2Fdata%2F");
    rf_buf_fini(&url);
}

static void endpoints_get_paths(void **state)
{
    (void)state;
    expect_url("s3://b/p", "store.example:9000/", "https://store.example:9000/b/p/a/b");
    assert_false(settings.loopback);
    expect_url("s3://b", "http://[::1]:9000/s3/", "http://[::1]:9000/s3/b/a/b");
    assert_true(settings.loopback);
    expect_url("s3://b", "localhost", "https://localhost/b/a/b");
    assert_true(settings.loopback);
}

static void bad_places_are_refused(void **state)
{
    char place[1100] = "s3://b/";
    (void)state;
    expect_refusal("s3://", NULL, "the bucket");
    expect_refusal("s3:///prefix", NULL, "the bucket");
    expect_refusal("s3://id:hidden@host/b", NULL, "--endpoint");
    expect_refusal("s3://b//p", NULL, "empty");
    expect_refusal("s3://b/p/..", NULL, "'..'");
    expect_refusal("s3://b/\xff", NULL, "UTF-8");
    expect_refusal("s3://b/a\nb", NULL, "control");
    memset(place + strlen(place), 'x', RF_S3_KEY_MAX - RF_OBJECT_NAME - 1);
    assert_true(rf_s3_settings_read(place, NULL, &settings, &refusal));
    place[strlen(place)] = 'x';
    expect_refusal(place, NULL, "longer than 863 bytes");
}

static void bad_settings_are_refused(void **state)
{
    (void)state;
    expect_refusal("s3://b", " ", "--endpoint is empty");
    expect_refusal("s3://b", "http://", "not an address");
    expect_refusal("s3://b", "ftp://host", "not an address");
    expect_refusal("s3://b", "host:port", "not an address");
    expect_refusal("s3://b", "https://host?key=hidden", "not an address");
    expect_refusal("s3://b", "https://id:hidden@host", "takes no credentials");
    static const char *const variables[][2] = {{"AWS_REGION", "evil.example/"},
                                               {"AWS_MAX_ATTEMPTS", "0"},
                                               {"AWS_MAX_ATTEMPTS", "many"},
                                               {"AWS_CA_BUNDLE", "/nonexistent"},
                                               {"AWS_SESSION_TOKEN", "hidden\r\nHeader: 1"},
                                               {"AWS_SECRET_ACCESS_KEY", ""}};
    for (size_t i = 0; i < sizeof(variables) / sizeof(variables[0]); i++) {
        setenv(variables[i][0], variables[i][1], 1);
        expect_refusal("s3://b", NULL, variables[i][0]);
        unsetenv(variables[i][0]);
    }
}

static void only_whole_listings_count(void **state)
{
    static const char text[] =
        "<?xml version='1.0'?><ListBucketResult xmlns='http://s3.amazonaws.com/doc/2006-03-01/'>"
        "<Contents><Size>7</Size><Owner><Key>no</Key></Owner><Key> a&amp;&#x42; </Key></Contents>"
        "<IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken>"
        "</ListBucketResult>";
    struct rf_s3_page page = {0};
    (void)state;
    for (size_t size = 0; size < strlen(text); size++) {
        assert_false(rf_s3_page_parse(rf_slice(text, size), &page));
    }
    assert_true(rf_s3_page_parse(rf_slice_str(text), &page));
    assert_true(page.truncated && rf_slice_is(rf_buf_slice(&page.token), "t"));
    assert_true(rf_slice_eq(rf_buf_slice(&page.keys), rf_slice(" a&B ", 6)));
    assert_true(rf_slice_eq(rf_buf_slice(&page.sizes), rf_slice(&(uint64_t){7}, 8)));
    assert_false(
        rf_s3_page_parse(rf_slice_str("<ListBucketResult><Contents><Key>a</Key></Contents>"
                                      "<IsTruncated>false</IsTruncated></ListBucketResult>"),
                         &page));
    rf_s3_page_fini(&page);
}

static void errors_are_documents_without_entities(void **state)
{
    struct rf_s3_error error;
    (void)state;
    assert_true(rf_s3_error_parse(
        rf_slice_str(" \n<?xml version='1.0'?><Error><Code>SlowDown</Code></Error>"), &error));
    assert_string_equal(error.code, "SlowDown");
    assert_false(rf_s3_error_parse(rf_slice_str("<Error><Code>NoSuchKey</Code>"), &error));
    assert_string_equal(error.code, "");
    assert_false(rf_s3_error_parse(
        rf_slice_str("<!DOCTYPE Error [<!ENTITY a 'b'>]><Error><Code>&a;</Code></Error>"), &error));
}

static void keys_are_decoded_only_if_the_server_says_so(void **state)
{
#define START                                                                                      \
    "<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Key>a+b%2B%01</Key><Size>1</Size></Contents>"
    struct rf_s3_page page = {0};
    (void)state;
    assert_true(rf_s3_page_parse(rf_slice_str(START "</ListBucketResult>"), &page));
    assert_string_equal((const char *)page.keys.data, "a+b%2B%01");
    assert_true(rf_s3_page_parse(
        rf_slice_str(START "<EncodingType>url</EncodingType></ListBucketResult>"), &page));
    assert_string_equal((const char *)page.keys.data, "a b+\x01");
    rf_s3_page_fini(&page);
}

/* The example of a listing in Amazon's reference for S3. */
static void a_signature_is_amazons(void **state)
{
    struct rf_s3_profile profile = {.region = "us-east-1",
                                    .keys.secret = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"};
    struct rf_buf        headers = {0};
    (void)state;
    rf_s3_sign(&profile, "GET", "https://examplebucket.s3.amazonaws.com:443/?max-keys=2&prefix=J",
               rf_slice_str(""), 1369353600, &headers);
    rf_buf_append(&headers, "", 1);
    assert_non_null(
        strstr((const char *)headers.data,
               "Signature=34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7"));
    rf_buf_fini(&headers);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(amazon_gets_virtual_hosts, set_variables),
        cmocka_unit_test_setup(endpoints_get_paths, set_variables),
        cmocka_unit_test_setup(bad_places_are_refused, set_variables),
        cmocka_unit_test_setup(bad_settings_are_refused, set_variables),
        cmocka_unit_test(only_whole_listings_count),
        cmocka_unit_test(keys_are_decoded_only_if_the_server_says_so),
        cmocka_unit_test(a_signature_is_amazons),
        cmocka_unit_test(errors_are_documents_without_entities),
    };
    return cmocka_run_group_tests_name("s3", tests, NULL, NULL);
}
