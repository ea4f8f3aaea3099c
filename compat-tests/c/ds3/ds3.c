/* ds3.c: every function of daos_s3.h, called as Ceph's gateway calls it and with bad input; the stored layout, by libdfs.
 *
 * DAOS_POOL names a pool without buckets, DAOS_CONT a POSIX container in it. Exits 0 when all held; says what didn't.
 * With the argument "shared" it leaves out what docs/libds3.md lists as different, and holds for upstream's library too.
 */
#include <daos.h>
#include <daos_fs.h>
#include <daos_s3.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

static atomic_int failures;

#define IS(call, wanted)                                                                                               \
	do {                                                                                                           \
		long rc_ = (call);                                                                                     \
		if (rc_ != (wanted)) {                                                                                 \
			printf("line %d: %s is %ld, not %ld\n", __LINE__, #call, rc_, (long)(wanted));                 \
			failures++;                                                                                    \
		}                                                                                                      \
	} while (0)
#define OK(call)    IS(call, 0)
#define BAD(call)   IS(call, -EINVAL)
#define HOLDS(what) IS(!!(what), 1)
#define SAYS(call, wanted)                                                                                             \
	do {                                                                                                           \
		const char *text_ = (call), *wanted_ = (wanted);                                                       \
		if (strcmp(text_, wanted_) != 0) {                                                                     \
			printf("line %d: %s is \"%s\", not \"%s\"\n", __LINE__, #call, text_, wanted_);                \
			failures++;                                                                                    \
		}                                                                                                      \
	} while (0)
/* The members of a record that is a text, and of a buffer for one. */
#define RECORD(text) .encoded = (void *)(text), .encoded_length = strlen(text)
#define BUFFER       .encoded = said, .encoded_length = sizeof(said) - 1
#define PAGE         64
#define TEXT         8192

static const char   *pool;
static ds3_t        *ds3;
static ds3_bucket_t *bucket;
static dfs_t        *meta;
/* What the helpers below answer with: the text that a call gave, or the name of its error. */
static __thread char said[TEXT];

static struct ds3_object_info           objects[PAGE];
static struct ds3_multipart_upload_info uploads[PAGE];
static struct ds3_common_prefix_info    prefixes[PAGE];
static char                             records[PAGE][64];

static const char *answer(int rc, size_t length)
{
	if (rc == 0)
		said[length] = 0;
	else
		snprintf(said, sizeof(said), rc == -ENOENT ? "ENOENT" : rc == -ENODATA ? "ENODATA" : "error %d", rc);
	return said;
}

static const char *user(int get(const char *, struct ds3_user_info *, ds3_t *, daos_event_t *), const char *name)
{
	struct ds3_user_info info = {BUFFER};
	int                  rc   = get(name, &info, ds3, NULL);

	return answer(rc, info.encoded_length);
}

static int make_bucket(const char *name)
{
	return ds3_bucket_create(name, &(struct ds3_bucket_info){RECORD(name)}, NULL, ds3, NULL);
}

static void enter_new_bucket(const char *name)
{
	OK(make_bucket(name));
	OK(ds3_bucket_open(name, &bucket, ds3, NULL));
}

static void destroy_bucket(const char *name)
{
	OK(ds3_bucket_close(bucket, NULL));
	OK(ds3_bucket_destroy(name, true, ds3, NULL));
}

/* Stores an object, whose record is its key. */
static int put(const char *key, const char *data)
{
	daos_size_t size = strlen(data);
	ds3_obj_t  *object;
	int         rc = ds3_obj_create(key, &object, bucket);

	if (rc != 0)
		return rc;
	OK(ds3_obj_write((void *)data, 0, &size, bucket, object, NULL));
	OK(ds3_obj_set_info(&(struct ds3_object_info){RECORD(key)}, bucket, object));
	return ds3_obj_close(object);
}

static const char *get(const char *key)
{
	daos_size_t size = sizeof(said) - 1;
	ds3_obj_t  *object;
	int         rc = ds3_obj_open(key, &object, bucket);

	if (rc == 0) {
		rc = ds3_obj_read(said, 0, &size, bucket, object, NULL);
		OK(ds3_obj_close(object));
	}
	return answer(rc, size);
}

/* What libdfs finds at a path: an extended attribute, or else a symlink's target or a file's contents. */
static const char *stored(dfs_t *dfs, const char *path, const char *xattr)
{
	d_iov_t     iov  = {said, sizeof(said) - 1, sizeof(said) - 1};
	d_sg_list_t list = {1, 0, &iov};
	daos_size_t size = iov.iov_len;
	dfs_obj_t  *node;
	mode_t      mode;
	int         rc = dfs_lookup(dfs, path, O_RDONLY | O_NOFOLLOW, &node, &mode, NULL);

	if (rc != 0)
		return answer(-rc, 0);
	rc = xattr           ? dfs_getxattr(dfs, node, xattr, said, &size)
	     : S_ISLNK(mode) ? dfs_get_symlink_value(node, said, &size)
			     : dfs_read(dfs, node, &list, 0, &size, NULL);
	OK(dfs_release(node));
	return answer(-rc, size);
}

static void append(char *to, const void *word, size_t length)
{
	sprintf(to + strlen(to), "%.*s ", (int)length, (const char *)word);
}

static void prepare_page(void)
{
	for (int i = 0; i < PAGE; i++) {
		objects[i].encoded = uploads[i].encoded = records[i];
		objects[i].encoded_length = uploads[i].encoded_length = sizeof(records[i]);
	}
}

/* All pages of a listing of objects, or of the uploads of a bucket: the records, a bar, the common prefixes. */
static const char *list(const char *uploads_of, const char *prefix, const char *delimiter, const char *after,
			uint32_t limit, bool versions)
{
	char marker[DS3_MAX_KEY_BUFF], groups[TEXT] = "";
	bool more = true;

	strcpy(marker, after);
	said[0] = 0;
	for (int pages = 0; more && pages < 2 * PAGE; pages++) {
		uint32_t count = limit, grouped = limit;
		int      rc;

		prepare_page();
		rc = uploads_of ? ds3_bucket_list_multipart(uploads_of, &count, uploads, &grouped, prefixes, prefix,
							    delimiter, marker, &more, ds3)
				: ds3_bucket_list_obj(&count, objects, &grouped, prefixes, prefix, delimiter, marker,
						      versions, &more, bucket);
		if (rc != 0)
			return answer(rc, 0);
		HOLDS(more ? count + grouped == limit : count + grouped <= limit && (pages == 0 || count + grouped > 0));
		for (uint32_t i = 0; i < count; i++)
			append(said, records[i], uploads_of ? uploads[i].encoded_length : objects[i].encoded_length);
		for (uint32_t i = 0; i < grouped; i++)
			append(groups, prefixes[i].prefix, TEXT);
	}
	return strcat(strcat(said, "| "), groups);
}

/* One page of parts, as number=record, and a plus if more follow. */
static const char *list_parts(const char *name, const char *id, uint32_t limit, uint32_t *marker)
{
	struct ds3_multipart_part_info parts[PAGE];
	bool                           more;
	int                            rc;

	for (int i = 0; i < PAGE; i++)
		parts[i] = (struct ds3_multipart_part_info){0, records[i], sizeof(records[i])};
	rc = ds3_upload_list_parts(name, id, &limit, parts, marker, &more, ds3);
	answer(rc, 0);
	for (uint32_t i = 0; rc == 0 && i < limit; i++)
		sprintf(said + strlen(said), "%d=%.*s ", (int)parts[i].part_num, (int)parts[i].encoded_length, records[i]);
	return strcat(said, rc == 0 && more ? "+" : "");
}

/* Begins an upload, whose record is its ID. */
static int begin(const char *name, const char *id, const char *key)
{
	struct ds3_multipart_upload_info info = {RECORD(id)};

	strcpy(info.upload_id, id);
	strcpy(info.key, key);
	return ds3_upload_init(&info, name, ds3);
}

static void put_part(const char *name, const char *id, uint64_t number, const char *data)
{
	daos_size_t size = strlen(data);
	ds3_part_t *part;

	OK(ds3_part_open(name, id, number, true, &part, ds3));
	OK(ds3_part_write((void *)data, 0, &size, part, ds3, NULL));
	OK(ds3_part_set_info(&(struct ds3_multipart_part_info){RECORD(data)}, part, ds3, NULL));
	OK(ds3_part_close(part));
}

/* The result of an event that was launched. */
static int outcome(daos_handle_t queue, daos_event_t *event)
{
	daos_event_t *done = NULL;

	IS(daos_eq_poll(queue, 1, 60 * 1000 * 1000, 1, &done), 1);
	return done == event ? event->ev_error : -1;
}

static char *repeated(char letter, size_t count)
{
	static char text[2 * DS3_MAX_ENCODED_LEN];

	text[count] = 0;
	return memset(text, letter, count);
}

/* ---- What upstream's library does, too ---- */

static void users(void)
{
	const char          *ids[] = {"K1", "K2", "K3"};
	struct ds3_user_info first = {"ann", "ann@here", ids, 2, RECORD("first")};
	struct ds3_user_info next  = {"ann", "", ids + 1, 2, RECORD("next")};
	struct ds3_user_info thief = {"bob", "", ids + 1, 1, RECORD("bob")};

	SAYS(user(ds3_user_get, "ann"), "ENOENT");
	OK(ds3_user_set("ann", &first, NULL, ds3, NULL));
	SAYS(user(ds3_user_get, "ann"), "first");
	SAYS(user(ds3_user_get_by_email, "ann@here"), "first");
	SAYS(user(ds3_user_get_by_key, "K2"), "first");
	SAYS(user(ds3_user_get_by_key, "ann"), "ENOENT");
	SAYS(user(ds3_user_get_by_key, "../users/ann"), "ENOENT");
	SAYS(stored(meta, "/users/ann", NULL), "first");
	SAYS(stored(meta, "/emails/ann@here", NULL), "../users/ann");
	SAYS(stored(meta, "/access_keys/K1", NULL), "../users/ann");

	OK(ds3_user_set("ann", &next, &first, ds3, NULL));
	SAYS(user(ds3_user_get_by_key, "K1"), "ENOENT");
	SAYS(user(ds3_user_get_by_email, "ann@here"), "ENOENT");
	SAYS(user(ds3_user_get_by_key, "K2"), "next");
	SAYS(user(ds3_user_get_by_key, "K3"), "next");
	IS(ds3_user_set("bob", &thief, NULL, ds3, NULL), -EEXIST);
	SAYS(user(ds3_user_get_by_key, "K2"), "next");

	BAD(ds3_user_set(NULL, &first, NULL, ds3, NULL));
	BAD(ds3_user_set("ann", NULL, NULL, ds3, NULL));
	BAD(ds3_user_set("ann", &first, NULL, NULL, NULL));
	BAD(ds3_user_set("a/b", &first, NULL, ds3, NULL));
	BAD(ds3_user_set(repeated('u', DS3_MAX_USER_NAME), &first, NULL, ds3, NULL));
	BAD(ds3_user_get(NULL, &first, ds3, NULL));
	BAD(ds3_user_get_by_email("ann@here", NULL, ds3, NULL));
	BAD(ds3_user_get_by_key("K2", &first, NULL, NULL));
	BAD(ds3_user_remove("ann", NULL, ds3, NULL));

	OK(ds3_user_remove("ann", &next, ds3, NULL));
	OK(ds3_user_remove("ann", &next, ds3, NULL));
	OK(ds3_user_remove("bob", &thief, ds3, NULL));
	SAYS(user(ds3_user_get, "ann"), "ENOENT");
	SAYS(stored(meta, "/access_keys/K3", NULL), "ENOENT");
}

static void buckets(void)
{
	struct ds3_bucket_info info = {BUFFER}, found[4];
	dfs_attr_t             attr = {.da_chunk_size = 1 << 16};
	char                   marker[DS3_MAX_BUCKET_NAME] = "";
	daos_size_t            count = 4;
	size_t                 size = sizeof(said);
	daos_handle_t          coh;
	dfs_t                 *dfs;
	bool                   more = true;

	IS(ds3_bucket_open("photos", &bucket, ds3, NULL), -ENOENT);
	OK(ds3_bucket_create("photos", &(struct ds3_bucket_info){RECORD("made")}, &attr, ds3, NULL));
	IS(make_bucket("photos"), -EEXIST);
	OK(ds3_bucket_open("photos", &bucket, ds3, NULL));
	OK(ds3_bucket_get_info(&info, bucket, NULL));
	SAYS(answer(0, info.encoded_length), "made");
	OK(ds3_bucket_set_info(&(struct ds3_bucket_info){RECORD("set")}, bucket, NULL));

	OK(dfs_connect(pool, NULL, "photos", O_RDWR, NULL, &dfs));
	OK(dfs_query(dfs, &attr));
	IS(attr.da_chunk_size, 1 << 16);
	OK(dfs_cont_get(dfs, &coh));
	OK(daos_cont_get_attr(coh, 1, (const char *[]){"rgw_info"}, (void *[]){said}, &size, NULL));
	SAYS(answer(0, size), "set");
	OK(dfs_cont_put(dfs, coh));
	OK(dfs_disconnect(dfs));
	SAYS(stored(meta, "/multipart/photos", "none"), "ENODATA");

	/* The metadata container and the plain one are no buckets. */
	for (int i = 0; i < 4; i++)
		found[i] = (struct ds3_bucket_info){BUFFER};
	OK(ds3_bucket_list(&count, found, marker, &more, ds3, NULL));
	HOLDS(count == 1 && !more && strcmp(found[0].name, "photos") == 0);
	IS(ds3_bucket_destroy(getenv("DAOS_CONT"), true, ds3, NULL), -ENOENT);
	BAD(make_bucket("_METADATA"));
	IS(ds3_bucket_open("_METADATA", &bucket, ds3, NULL), -ENOENT);

	BAD(make_bucket("no label"));
	BAD(ds3_bucket_create(NULL, &info, NULL, ds3, NULL));
	BAD(ds3_bucket_open("photos", NULL, ds3, NULL));
	BAD(ds3_bucket_get_info(NULL, bucket, NULL));
	BAD(ds3_bucket_set_info(&info, NULL, NULL));
	BAD(ds3_bucket_list(&count, found, NULL, &more, ds3, NULL));
	BAD(ds3_bucket_destroy(NULL, true, ds3, NULL));

	OK(put("one", "1"));
	IS(ds3_bucket_destroy("photos", false, ds3, NULL), -ENOTEMPTY);
	OK(ds3_obj_destroy("one", bucket));
	OK(ds3_bucket_close(bucket, NULL));
	OK(ds3_bucket_destroy("photos", false, ds3, NULL));
	SAYS(stored(meta, "/multipart/photos", "none"), "ENOENT");
}

static void objects_and_versions(void)
{
	struct ds3_object_info info = {BUFFER};
	daos_size_t            size = 1;
	ds3_obj_t             *object;
	dfs_t                 *dfs;

	enter_new_bucket("objects");
	OK(dfs_connect(pool, NULL, "objects", O_RDWR, NULL, &dfs));
	SAYS(get("a/b/c"), "ENOENT");
	OK(put("a/b/c", "a long text"));
	OK(put("a/b/c", "short"));
	SAYS(get("a/b/c"), "short");
	SAYS(get("/a//b/c"), "short");
	SAYS(stored(dfs, "/a/b/c", NULL), "short");
	SAYS(stored(dfs, "/a/b/c", "rgw_entry"), "a/b/c");
	OK(put("a/file", ""));
	SAYS(list(NULL, "a/", "/", "", PAGE, false), "a/file | a/b/ ");
	SAYS(list(NULL, "a/f", "/", "", PAGE, false), "a/file | ");
	SAYS(list(NULL, "", "/", "", PAGE, false), "| a/ ");
	BAD(put("a/b", "a directory"));
	IS(put("a/file/below", ""), -ENOTDIR);
	IS(ds3_obj_destroy("a/b", bucket), -ENOTEMPTY);
	OK(ds3_obj_destroy("a/b/c", bucket));
	IS(ds3_obj_destroy("a/b/c", bucket), -ENOENT);
	SAYS(get("a/b/c"), "ENOENT");

	/* An empty directory can be destroyed, unless a mount has set something on it. */
	OK(put("closed/open/key", ""));
	OK(dfs_chmod(dfs, NULL, "closed", 0700));
	OK(ds3_obj_destroy("closed/open/key", bucket));
	OK(ds3_obj_destroy("closed/open", bucket));
	IS(ds3_obj_destroy("closed", bucket), -ENOTEMPTY);
	OK(dfs_remove(dfs, NULL, "closed", false, NULL));

	/* Until it has a record, an object isn't listed. */
	OK(ds3_obj_create("new", &object, bucket));
	IS(ds3_obj_get_info(&info, bucket, object), -ENODATA);
	SAYS(list(NULL, "n", "/", "", PAGE, false), "| ");
	OK(ds3_obj_set_info(&(struct ds3_object_info){RECORD("record")}, bucket, object));
	info = (struct ds3_object_info){BUFFER};
	OK(ds3_obj_get_info(&info, bucket, object));
	SAYS(answer(0, info.encoded_length), "record");
	info.encoded_length = 2;
	IS(ds3_obj_get_info(&info, bucket, object), -E2BIG);
	info = (struct ds3_object_info){.encoded = NULL};
	OK(ds3_obj_get_info(&info, bucket, object));
	IS(info.encoded_length, 6);
	BAD(ds3_obj_set_info(&(struct ds3_object_info){RECORD(repeated('r', DS3_MAX_ENCODED_LEN + 1))}, bucket, object));
	OK(ds3_obj_read(said, 100, &size, bucket, object, NULL));
	IS(size, 0);
	BAD(ds3_obj_read(NULL, 0, &size, bucket, object, NULL));
	BAD(ds3_obj_write(said, 0, &size, NULL, object, NULL));
	BAD(ds3_obj_get_info(NULL, bucket, object));
	BAD(ds3_obj_set_info(&info, bucket, NULL));
	OK(ds3_obj_close(object));

	OK(put("v/k", "before versions"));
	SAYS(get("v/k[latest]"), "before versions");
	OK(put("v/k[1]", "one"));
	OK(ds3_obj_mark_latest("v/k[1]", bucket));
	OK(put("v/k[2]", "two"));
	SAYS(get("v/k[latest]"), "one");
	OK(ds3_obj_mark_latest("v/k[2]", bucket));
	SAYS(get("v/k[latest]"), "two");
	SAYS(stored(dfs, "/v/k[latest]", NULL), "k[2]");
	OK(ds3_obj_destroy("v/k[2]", bucket));
	SAYS(get("v/k[latest]"), "before versions");
	BAD(put("v/k[latest]", ""));
	BAD(ds3_obj_mark_latest("v/k[latest]", bucket));

	BAD(put(repeated('k', 256), ""));
	BAD(ds3_obj_create(NULL, &object, bucket));
	BAD(ds3_obj_create(repeated('k', DS3_MAX_KEY), &object, bucket));
	BAD(ds3_obj_open(repeated('k', DS3_MAX_KEY), &object, bucket));
	BAD(ds3_obj_open("new", NULL, bucket));
	BAD(ds3_obj_destroy(NULL, bucket));
	BAD(ds3_obj_mark_latest("new", NULL));
	BAD(ds3_obj_close(NULL));
	BAD(ds3_bucket_list_obj(NULL, objects, &(uint32_t){1}, prefixes, "", "/", said, false, NULL, bucket));
	BAD(ds3_bucket_list_obj(&(uint32_t){PAGE}, objects, &(uint32_t){0}, prefixes, "a", "/", strcpy(said, ""), false, NULL,
				bucket));
	OK(dfs_disconnect(dfs));
	destroy_bucket("objects");
}

/* Data across chunks, written and read with an event. */
static void transfers(daos_handle_t queue, daos_event_t *event)
{
	static char data[3 << 20], back[4 << 20];
	daos_size_t size = sizeof(data);
	ds3_obj_t  *object;

	for (size_t i = 0; i < sizeof(data); i++)
		data[i] = i % 251;
	enter_new_bucket("transfers");
	OK(ds3_obj_create("big", &object, bucket));
	OK(ds3_obj_write(data, 7, &size, bucket, object, event));
	OK(outcome(queue, event));
	size = sizeof(back);
	OK(ds3_obj_read(back, 0, &size, bucket, object, event));
	OK(outcome(queue, event));
	HOLDS(size == sizeof(data) + 7 && memcmp(back + 7, data, sizeof(data)) == 0);
	OK(ds3_obj_close(object));
	destroy_bucket("transfers");
}

static void parts(void)
{
	struct ds3_multipart_upload_info info = {BUFFER};
	daos_size_t                      size = 100;
	uint32_t                         marker = 0;
	ds3_part_t                      *part;

	OK(make_bucket("parts"));
	IS(begin("none", "2~id", "key"), -ENOENT);
	OK(begin("parts", "2~id", "dir/key"));
	IS(begin("parts", "2~id", "other"), -EEXIST);
	SAYS(stored(meta, "/multipart/parts/2~id", "rgw_key"), "dir/key");
	SAYS(stored(meta, "/multipart/parts/2~id", "rgw_entry"), "2~id");
	IS(ds3_upload_get_info(&info, "parts", "none", ds3), -ENOENT);

	put_part("parts", "2~id", 10000, "last");
	put_part("parts", "2~id", 2, "a first try");
	put_part("parts", "2~id", 2, "two");
	put_part("parts", "2~id", 10, "ten");
	SAYS(stored(meta, "/multipart/parts/2~id/000002", NULL), "two");
	SAYS(stored(meta, "/multipart/parts/2~id/010000", "rgw_part"), "last");
	SAYS(list_parts("parts", "2~id", 2, &marker), "2=two 10=ten +");
	IS(marker, 10);
	SAYS(list_parts("parts", "2~id", 2, &marker), "10000=last ");
	SAYS(list_parts("parts", "2~id", 0, &(uint32_t){0}), "");
	SAYS(list_parts("parts", "none", 2, &marker), "ENOENT");

	IS(ds3_part_open("parts", "2~id", 3, false, &part, ds3), -ENOENT);
	IS(ds3_part_open("parts", "none", 3, true, &part, ds3), -ENOENT);
	OK(ds3_part_open("parts", "2~id", 10, false, &part, ds3));
	OK(ds3_part_read(said, 1, &size, part, ds3, NULL));
	SAYS(answer(0, size), "en");
	BAD(ds3_part_read(NULL, 0, &size, part, ds3, NULL));
	BAD(ds3_part_write(said, 0, &size, NULL, ds3, NULL));
	BAD(ds3_part_set_info(NULL, part, ds3, NULL));
	OK(ds3_part_close(part));
	BAD(ds3_part_close(NULL));
	BAD(ds3_part_open("parts", NULL, 1, true, &part, ds3));
	BAD(ds3_upload_init(&info, NULL, ds3));
	BAD(ds3_upload_get_info(NULL, "parts", "2~id", ds3));
	BAD(ds3_upload_remove("parts", NULL, ds3));
	BAD(ds3_upload_list_parts("parts", "2~id", NULL, NULL, &marker, NULL, ds3));
	BAD(ds3_bucket_list_multipart("parts", NULL, uploads, &marker, prefixes, "", "", said, NULL, ds3));
	SAYS(list("none", "", "", "", PAGE, false), "ENOENT");

	OK(ds3_upload_remove("parts", "2~id", ds3));
	IS(ds3_upload_remove("parts", "2~id", ds3), -ENOENT);
	SAYS(list("parts", "", "", "", PAGE, false), "| ");
	OK(begin("parts", "2~left", "key"));
	OK(ds3_bucket_destroy("parts", false, ds3, NULL));
	SAYS(stored(meta, "/multipart/parts", "none"), "ENOENT");
}

/* ---- Where this library differs ---- */

static void users_keep_what_is_theirs(void)
{
	const char          *ids[] = {"FREE", "ANN", "a/b", NULL};
	struct ds3_user_info ann   = {NULL, NULL, ids + 1, 1, RECORD("a long record")};
	struct ds3_user_info bob   = {NULL, "bob@here", ids, 2, RECORD("bob")};
	struct ds3_user_info small = {.encoded = said, .encoded_length = 2};

	OK(ds3_user_set("ann", &ann, NULL, ds3, NULL));
	ann.encoded_length = 6;
	OK(ds3_user_set("ann", &ann, NULL, ds3, NULL));
	SAYS(user(ds3_user_get_by_key, "ANN"), "a long");
	IS(ds3_user_get("ann", &small, ds3, NULL), -E2BIG);
	IS(small.encoded_length, 6);

	IS(ds3_user_set("bob", &bob, &bob, ds3, NULL), -EEXIST);
	SAYS(user(ds3_user_get, "bob"), "ENOENT");
	SAYS(stored(meta, "/access_keys/FREE", NULL), "ENOENT");
	OK(ds3_user_remove("bob", &bob, ds3, NULL));
	SAYS(user(ds3_user_get_by_key, "ANN"), "a long");

	BAD(ds3_user_set("..", &ann, NULL, ds3, NULL));
	BAD(ds3_user_set("cid", &(struct ds3_user_info){NULL, "", ids + 2, 1}, NULL, ds3, NULL));
	BAD(ds3_user_set("cid", &(struct ds3_user_info){NULL, "", ids + 3, 1}, NULL, ds3, NULL));
	BAD(ds3_user_set("cid", &(struct ds3_user_info){NULL, "", NULL, 1}, NULL, ds3, NULL));
	BAD(ds3_user_set("cid", &(struct ds3_user_info){.encoded_length = 1}, NULL, ds3, NULL));
	SAYS(user(ds3_user_get, ".."), "ENOENT");
	SAYS(user(ds3_user_get_by_email, ""), "ENOENT");

	/* An access ID that a removal has left behind can be freed. */
	OK(ds3_user_remove("ann", &(struct ds3_user_info){0}, ds3, NULL));
	OK(ds3_user_remove("bob", &bob, ds3, NULL));
	bob.encoded = repeated('r', bob.encoded_length = DS3_MAX_ENCODED_LEN + 9);
	OK(ds3_user_set("bob", &bob, NULL, ds3, NULL));
	small.encoded_length = 0;
	OK(ds3_user_get_by_key("ANN", &small, ds3, NULL));
	IS(small.encoded_length, DS3_MAX_ENCODED_LEN + 9);
}

static void buckets_in_pages(void)
{
	const char            *names[] = {"b3", "b1", "b5", "b2", "b4"};
	struct ds3_bucket_info found[2];
	char                   marker[DS3_MAX_BUCKET_NAME] = "", uuid[37], all[64] = "";
	daos_cont_info_t       about;
	daos_handle_t          coh;
	bool                   more = true;

	for (int i = 0; i < 5; i++)
		OK(make_bucket(names[i]));
	for (int pages = 0; more && pages < 9; pages++) {
		daos_size_t count = 2;

		for (int i = 0; i < 2; i++)
			found[i] = (struct ds3_bucket_info){"", records[i], sizeof(records[i])};
		OK(ds3_bucket_list(&count, found, marker, &more, ds3, NULL));
		for (daos_size_t i = 0; i < count; i++) {
			HOLDS(found[i].encoded_length == 2 && memcmp(records[i], found[i].name, 2) == 0);
			append(all, found[i].name, TEXT);
		}
		strcat(all, "/ ");
	}
	SAYS(all, "b1 b2 / b3 b4 / b5 / ");
	BAD(ds3_bucket_list(&(daos_size_t){2}, found, memset(marker, 'm', sizeof(marker)), NULL, ds3, NULL));
	for (int i = 0; i < 5; i++)
		OK(ds3_bucket_destroy(names[i], false, ds3, NULL));
	IS(ds3_bucket_destroy("b1", true, ds3, NULL), -ENOENT);
	BAD(ds3_bucket_create("b1", NULL, NULL, ds3, NULL));
	BAD(ds3_bucket_create("b1", &(struct ds3_bucket_info){RECORD("")}, NULL, ds3, NULL));
	IS(ds3_bucket_open("b1", &bucket, ds3, NULL), -ENOENT);
	BAD(ds3_bucket_close(NULL, NULL));
	BAD(make_bucket(repeated('b', DS3_MAX_BUCKET_NAME)));

	OK(dfs_cont_get(meta, &coh));
	OK(daos_cont_query(coh, &about, NULL, NULL));
	OK(dfs_cont_put(meta, coh));
	uuid_unparse(about.ci_uuid, uuid);
	IS(ds3_bucket_open(uuid, &bucket, ds3, NULL), -ENOENT);
	IS(ds3_bucket_destroy(uuid, true, ds3, NULL), -ENOENT);
}

static void keys_stay_in_their_bucket(void)
{
	const char   *bad[] = {"", "/", "..", "../x", "d/../x", "d/./x", "d/..", "d/"};
	const char   *links[] = {"../../x", "/../x"};
	char          longest[DS3_MAX_KEY] = "", marker[DS3_MAX_KEY_BUFF] = "";
	uint32_t      count = 1;
	daos_size_t   size = 1;
	ds3_bucket_t *other;
	ds3_obj_t    *object;
	dfs_obj_t    *link;
	dfs_t        *dfs;

	enter_new_bucket("keys");
	OK(put("x", "x"));
	OK(put("d/y", "y"));
	for (size_t i = 0; i < sizeof(bad) / sizeof(*bad); i++) {
		BAD(put(bad[i], "overwritten"));
		SAYS(get(bad[i]), "ENOENT");
		IS(ds3_obj_destroy(bad[i], bucket), -ENOENT);
		IS(ds3_obj_mark_latest(bad[i], bucket), -ENOENT);
	}
	SAYS(get("d"), "ENOENT");
	SAYS(get("x/below"), "ENOENT");
	SAYS(list(NULL, "d/../", "/", "", PAGE, false), "| ");
	OK(dfs_connect(pool, NULL, "keys", O_RDWR, NULL, &dfs));
	for (int i = 0; i < 2; i++) {
		OK(dfs_open(dfs, NULL, "link", S_IFLNK | 0777, O_RDWR | O_CREAT, 0, 0, links[i], &link));
		OK(dfs_release(link));
		SAYS(get("link"), "ENOENT");
		OK(ds3_obj_destroy("link", bucket));
	}
	OK(dfs_disconnect(dfs));
	SAYS(list(NULL, NULL, NULL, "", PAGE, false), "d/y x | ");

	for (size_t i = 0; i < sizeof(longest) - 1; i++)
		longest[i] = i % 200 == 199 ? '/' : 'l';
	OK(put(longest, "deep"));
	SAYS(get(longest), "deep");
	prepare_page();
	IS(ds3_bucket_list_obj(&count, objects, &(uint32_t){0}, NULL, "l", "", marker, false, NULL, bucket), -E2BIG);
	objects[0].encoded_length = 0;
	OK(ds3_bucket_list_obj(&count, objects, &(uint32_t){0}, NULL, "l", "", NULL, false, NULL, bucket));
	HOLDS(count == 1 && strcmp(objects[0].key, longest) == 0 && objects[0].encoded_length == strlen(longest));
	BAD(ds3_bucket_list_obj(&count, NULL, &(uint32_t){0}, NULL, "", "", NULL, false, NULL, bucket));
	BAD(ds3_bucket_list_obj(&count, objects, NULL, NULL, "", "", NULL, false, NULL, bucket));

	OK(ds3_obj_open("x", &object, bucket));
	OK(ds3_bucket_open(getenv("DAOS_CONT"), &other, ds3, NULL));
	IS(ds3_bucket_get_info(&(struct ds3_bucket_info){BUFFER}, other, NULL), -ENOENT);
	BAD(ds3_obj_write(said, 0, &size, other, object, NULL));
	BAD(ds3_obj_read(said, 0, NULL, bucket, object, NULL));
	BAD(ds3_obj_write(said, UINT64_MAX, &size, bucket, object, NULL));
	OK(ds3_bucket_close(other, NULL));

	/* Emptied directories and the marks of destroyed versions are no contents. */
	OK(ds3_obj_mark_latest("d/y", bucket));
	OK(ds3_obj_destroy("d/y", bucket));
	OK(ds3_obj_destroy(longest, bucket));
	SAYS(list(NULL, "", "/", "", PAGE, false), "x | ");
	OK(ds3_obj_destroy("x", bucket));
	OK(ds3_bucket_close(bucket, NULL));
	OK(ds3_obj_close(object));
	OK(ds3_bucket_destroy("keys", false, ds3, NULL));
}

static void versions_in_listings(void)
{
	const char *keys[] = {"k", "k[1]", "k[2]", "p[0].txt", "u[1]"};

	enter_new_bucket("versions");
	for (int i = 0; i < 5; i++)
		OK(put(keys[i], keys[i]));
	OK(ds3_obj_mark_latest("k[1]", bucket));
	IS(ds3_obj_mark_latest("k[3]", bucket), -ENOENT);
	OK(ds3_obj_mark_latest("p[0].txt", bucket));
	SAYS(get("p[0].txt[latest]"), "p[0].txt");
	SAYS(get("p[latest]"), "ENOENT");
	SAYS(list(NULL, "", "/", "", 2, true), "k k[1] k[2] p[0].txt u[1] | ");
	SAYS(list(NULL, "", "/", "", 2, false), "k[1] p[0].txt u[1] | ");
	OK(ds3_obj_destroy("k[1]", bucket));
	SAYS(list(NULL, "k", "/", "", 2, false), "k k[2] | ");
	destroy_bucket("versions");
}

static int by_bytes(const void *one, const void *other)
{
	return strcmp(one, other);
}

/* A few letters that sort on both sides of the slash. */
static char *random_text(char *to, int longest)
{
	int length = rand() % (longest + 1);

	for (int i = 0; i < length; i++)
		to[i] = "a-z/"[rand() % (i > 0 && to[i - 1] != '/' ? 4 : 3)];
	to[length] = 0;
	return to;
}

/* S3's listing, from sorted keys. */
static const char *model(char (*keys)[8], int count, const char *prefix, const char *delimiter, const char *after)
{
	static char listed[TEXT];
	char        groups[TEXT] = "", last[8] = "";

	listed[0] = 0;
	for (int i = 0; i < count; i++) {
		char name[8], *end;

		if (strncmp(strcpy(name, keys[i]), prefix, strlen(prefix)) != 0)
			continue;
		end = *delimiter ? strstr(name + strlen(prefix), delimiter) : NULL;
		if (end)
			end[strlen(delimiter)] = 0;
		if (strcmp(name, after) > 0 && strcmp(name, last) != 0)
			append(end ? groups : listed, strcpy(last, name), TEXT);
	}
	return strcat(strcat(listed, "| "), groups);
}

/* Objects and uploads with the same random keys are listed as the model lists them, in pages of any size. */
static void listings_against_a_model(unsigned seed)
{
	const char *delimiters[] = {"/", "/", "", "-", "a/", "/z"};
	char        keys[40][8], prefix[8], after[8];
	int         count = 0;

	printf("seed %u\n", seed);
	srand(seed);
	enter_new_bucket("model");
	while (count < 40) {
		struct ds3_multipart_upload_info info = {RECORD(random_text(keys[count], 7))};

		if (strcmp(get(keys[count]), "ENOENT") != 0 || put(keys[count], "") != 0)
			continue;
		sprintf(info.upload_id, "%d", count);
		strcpy(info.key, keys[count++]);
		OK(ds3_upload_init(&info, "model", ds3));
	}
	qsort(keys, count, sizeof(*keys), by_bytes);
	for (int round = 0; round < 120; round++) {
		const char *delimiter = delimiters[rand() % 6];
		uint32_t    limit     = 1 + rand() % 12;

		random_text(prefix, round % 4);
		random_text(after, round % 3 * 2);
		SAYS(list(round % 5 ? NULL : "model", prefix, delimiter, after, limit, false),
		     model(keys, count, prefix, delimiter, after));
	}
	destroy_bucket("model");
}

static void uploads_in_pages(void)
{
	struct ds3_multipart_upload_info info = {BUFFER};
	uint32_t                         marker = 0;
	ds3_part_t                      *part;

	OK(make_bucket("uploads"));
	OK(begin("uploads", "c", "k"));
	OK(begin("uploads", "a.1", "k"));
	OK(begin("uploads", "b", "k"));
	OK(begin("uploads", "d", "k-2"));
	SAYS(list("uploads", NULL, NULL, "", 1, false), "a.1 b c d | ");
	SAYS(list("uploads", "", "", "k.bb.meta", 1, false), "c d | ");
	SAYS(list("uploads", "", "", "k..meta", 1, false), "d | ");
	HOLDS(strcmp(uploads[0].upload_id, "d") == 0 && strcmp(uploads[0].key, "k-2") == 0);
	memset(info.key, 'x', sizeof(info.key));
	OK(ds3_upload_get_info(&info, "uploads", "d", ds3));
	HOLDS(strcmp(info.upload_id, "d") == 0 && strcmp(info.key, "k-2") == 0);
	SAYS(answer(0, info.encoded_length), "d");

	BAD(begin("uploads", "..", "k"));
	BAD(begin("uploads", "e", ""));
	IS(begin("..", "e", "k"), -ENOENT);
	IS(ds3_upload_remove("..", "users", ds3), -ENOENT);
	IS(ds3_upload_remove("uploads", "..", ds3), -ENOENT);
	BAD(ds3_upload_init(NULL, "uploads", ds3));
	memset(info.upload_id, 'x', sizeof(info.upload_id));
	BAD(ds3_upload_init(&info, "uploads", ds3));
	info = (struct ds3_multipart_upload_info){"e", "k", RECORD(repeated('r', DS3_MAX_ENCODED_LEN + 1))};
	BAD(ds3_upload_init(&info, "uploads", ds3));
	OK(begin("uploads", "e", "k"));

	BAD(ds3_part_open("uploads", "e", 1000000, true, &part, ds3));
	BAD(ds3_upload_list_parts("uploads", "e", &(uint32_t){0}, NULL, NULL, NULL, ds3));
	put_part("uploads", "e", 1, "one");
	OK(ds3_part_open("uploads", "e", 2, true, &part, ds3));
	OK(ds3_part_close(part));
	SAYS(list_parts("uploads", "e", 1, &marker), "1=one ");
	SAYS(list_parts("uploads", "e", 1, &marker), "");
	IS(marker, 1);
	OK(ds3_bucket_destroy("uploads", false, ds3, NULL));
}

#define COMPLETES(call)                                                                                                \
	do {                                                                                                           \
		OK(call);                                                                                              \
		OK(outcome(queue, event));                                                                             \
	} while (0)

static void every_event_completes(daos_handle_t queue, daos_event_t *event)
{
	struct ds3_user_info   cid  = {NULL, "cid@here", (const char *[]){"CID"}, 1, RECORD("cid")}, got = {BUFFER};
	struct ds3_bucket_info info = {RECORD("events")}, room = {BUFFER};
	daos_size_t            size = 4;
	ds3_part_t            *part;
	ds3_t                 *second;

	COMPLETES(ds3_connect(pool, NULL, &second, event));
	COMPLETES(ds3_user_set("cid", &cid, NULL, second, event));
	COMPLETES(ds3_user_get("cid", &got, second, event));
	COMPLETES(ds3_user_get_by_email("cid@here", &got, second, event));
	COMPLETES(ds3_user_get_by_key("CID", &got, second, event));
	SAYS(answer(0, got.encoded_length), "cid");
	COMPLETES(ds3_user_remove("cid", &cid, second, event));
	IS(ds3_user_get("cid", &got, second, event), -ENOENT);
	COMPLETES(ds3_bucket_create("events", &info, NULL, second, event));
	COMPLETES(ds3_bucket_open("events", &bucket, second, event));
	COMPLETES(ds3_bucket_list(&(daos_size_t){1}, &room, (char[DS3_MAX_BUCKET_NAME]){0}, NULL, second, event));
	OK(begin("events", "id", "key"));
	OK(ds3_part_open("events", "id", 1, true, &part, second));
	COMPLETES(ds3_part_write("data", 0, &size, part, second, event));
	COMPLETES(ds3_part_set_info(&(struct ds3_multipart_part_info){RECORD("part")}, part, second, event));
	size = 100;
	COMPLETES(ds3_part_read(said, 0, &size, part, second, event));
	SAYS(answer(0, size), "data");
	COMPLETES(ds3_disconnect(second, event));
	OK(ds3_part_close(part));
	COMPLETES(ds3_bucket_set_info(&info, bucket, event));
	COMPLETES(ds3_bucket_get_info(&room, bucket, event));
	SAYS(answer(0, room.encoded_length), "events");
	COMPLETES(ds3_bucket_close(bucket, event));
	COMPLETES(ds3_bucket_destroy("events", false, ds3, event));
}

static atomic_bool is_done;

static void *read_meanwhile(void *unused)
{
	while (!is_done) {
		HOLDS(strcmp(user(ds3_user_get_by_key, "DAN"), "even") == 0 || strcmp(said, "the odd one") == 0);
		HOLDS(strcmp(get("k[latest]"), "0") == 0 || strcmp(said, "1") == 0);
	}
	return NULL;
}

/* A user and a latest version are always there, whole, while they are replaced. */
static void replacements_are_atomic(void)
{
	const char          *id    = "DAN";
	struct ds3_user_info dan[] = {{NULL, "", &id, 1, RECORD("even")}, {NULL, "", &id, 1, RECORD("the odd one")}};
	pthread_t            reader;

	enter_new_bucket("atomic");
	OK(put("k", "no version") || put("k[0]", "0") || put("k[1]", "1"));
	for (int i = 0; i < 60; i++) {
		OK(ds3_user_set("dan", &dan[i % 2], &dan[1 - i % 2], ds3, NULL));
		OK(ds3_obj_mark_latest(i % 2 ? "k[1]" : "k[0]", bucket));
		if (i == 0)
			OK(pthread_create(&reader, NULL, read_meanwhile, NULL));
	}
	is_done = true;
	OK(pthread_join(reader, NULL));
	destroy_bucket("atomic");
}

int main(int argc, char **argv)
{
	daos_handle_t queue;
	daos_event_t  event;

	setvbuf(stdout, NULL, _IOLBF, 0);
	pool = getenv("DAOS_POOL");
	OK(ds3_init());
	IS(ds3_connect("no-such-pool", NULL, &ds3, NULL), -ENOENT);
	BAD(ds3_connect(NULL, NULL, &ds3, NULL));
	BAD(ds3_connect(pool, NULL, NULL, NULL));
	OK(ds3_connect(pool, NULL, &ds3, NULL));
	OK(dfs_connect(pool, NULL, "_METADATA", O_RDWR, NULL, &meta));
	OK(daos_eq_create(&queue));
	OK(daos_event_init(&event, queue, NULL));
	if (failures)
		return 1;

	users();
	buckets();
	objects_and_versions();
	transfers(queue, &event);
	parts();
	if (argc < 2 || strcmp(argv[1], "shared") != 0) {
		users_keep_what_is_theirs();
		buckets_in_pages();
		keys_stay_in_their_bucket();
		versions_in_listings();
		listings_against_a_model(getenv("SEED") ? atoi(getenv("SEED")) : 1);
		uploads_in_pages();
		every_event_completes(queue, &event);
		replacements_are_atomic();
	}

	OK(daos_event_fini(&event));
	OK(daos_eq_destroy(queue, 0));
	OK(dfs_disconnect(meta));
	OK(ds3_disconnect(ds3, NULL));
	OK(ds3_disconnect(NULL, NULL));
	OK(ds3_fini());
	return failures != 0;
}
