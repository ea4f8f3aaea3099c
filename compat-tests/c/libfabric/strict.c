/*
 * A libfabric for DAOS_LIBFABRIC with one provider, "strict": the tcp provider of libdaos_fabric.so under the memory registration rules
 * of RDMA adapters. It aborts the process when one of them is broken.
 *
 *   FI_MR_LOCAL       every local buffer needs the descriptor of an enabled region that covers it and allows the operation
 *   FI_MR_VIRT_ADDR   peers address regions by virtual address
 *   FI_MR_PROV_KEY    the provider chooses keys
 *   FI_MR_ENDPOINT    a region has no key until it is bound to an endpoint and enabled
 *   FI_MR_ALLOCATED   only mapped memory can be registered; shared mappings are refused, as DAX is
 *
 * It promises no ordering, so writes have to ask for delivery, and it has no wait object. STRICT_MR_MAX limits the size of a region.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <rdma/fabric.h>
#include <rdma/fi_domain.h>
#include <rdma/fi_endpoint.h>
#include <rdma/fi_errno.h>
#include <rdma/fi_rma.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define RULES (FI_MR_LOCAL | FI_MR_VIRT_ADDR | FI_MR_ALLOCATED | FI_MR_PROV_KEY | FI_MR_ENDPOINT)
#define REAL(name) ((__typeof__(&name))real(#name))
#define REQUIRE(condition) ((condition) ? (void)0 : broken(__func__, #condition))
#define LIVE 0x5712c7

struct region {
	struct fid_mr  mr;
	struct fid_mr *real;
	const char    *start;
	size_t         len;
	uint64_t       access;
	int            magic;
	bool           is_bound, is_enabled;
};

/* The provider's operations, and ours in their place. Every domain and endpoint has the same, so threads write the same values. */
static struct fi_ops_fabric *real_fabric, fabric_ops;
static struct fi_ops_domain *real_domain, domain_ops;
static struct fi_ops_mr     *real_mr, mr_ops;
static struct fi_ops_msg    *real_msg, msg_ops;
static struct fi_ops_rma    *real_rma, rma_ops;

static void broken(const char *call, const char *rule)
{
	fprintf(stderr, "strict libfabric: %s: broken: %s\n", call, rule);
	abort();
}

static void *real(const char *name)
{
	void *library = dlopen("libdaos_fabric.so", RTLD_NOW);

	REQUIRE(library != NULL);
	return dlsym(library, name);
}

static void rename_provider(struct fi_info *info, const char *name)
{
	free(info->fabric_attr->prov_name);
	info->fabric_attr->prov_name = strdup(name);
}

/* A copy of a description as the real provider takes it. */
static struct fi_info *for_tcp(const struct fi_info *info)
{
	struct fi_info *copy = REAL(fi_dupinfo)(info);

	rename_provider(copy, "tcp");
	copy->domain_attr->mr_mode = FI_MR_VIRT_ADDR | FI_MR_ALLOCATED | FI_MR_PROV_KEY;
	return copy;
}

static bool is_private_memory(const char *start, size_t len)
{
	FILE         *maps = fopen("/proc/self/maps", "re");
	unsigned long next = (unsigned long)start, low, high;
	char          rights[5];

	REQUIRE(maps != NULL);
	while (next < (unsigned long)start + len && fscanf(maps, "%lx-%lx %4s%*[^\n]", &low, &high, rights) == 3)
		if (low <= next && next < high && rights[3] == 'p')
			next = high;
	fclose(maps);
	return next >= (unsigned long)start + len;
}

static bool covers(const void *desc, const void *buffer, size_t len, uint64_t access)
{
	const struct region *region = desc;
	const char          *start  = buffer;

	return region != NULL && region->magic == LIVE && region->is_enabled && (region->access & access) == access &&
	       start >= region->start && start + len <= region->start + region->len;
}

static int region_close(struct fid *fid)
{
	struct region *region = (struct region *)fid;
	int            rc     = fi_close(&region->real->fid);

	region->magic = 0;
	free(region);
	return rc;
}

static int region_bind(struct fid *fid, struct fid *other, uint64_t flags)
{
	REQUIRE(other != NULL && other->fclass == FI_CLASS_EP && flags == 0);
	((struct region *)fid)->is_bound = true;
	return 0;
}

static int region_control(struct fid *fid, int command, void *argument)
{
	struct region *region = (struct region *)fid;

	REQUIRE(command == FI_ENABLE && argument == NULL && region->is_bound);
	region->is_enabled = true;
	region->mr.key     = fi_mr_key(region->real);
	return 0;
}

static struct fi_ops region_ops = {.size = sizeof(region_ops), .close = region_close, .bind = region_bind, .control = region_control};

static int register_memory(struct fid *fid, const void *buffer, size_t len, uint64_t access, uint64_t offset, uint64_t key,
			   uint64_t flags, struct fid_mr **mr, void *context)
{
	const char    *limit = getenv("STRICT_MR_MAX");
	struct region *region;
	struct fid_mr *made;
	int            rc;

	if (limit != NULL && len > strtoull(limit, NULL, 10))
		return -FI_ENOMEM;
	if (!is_private_memory(buffer, len))
		return -FI_EOPNOTSUPP;
	rc = real_mr->reg(fid, buffer, len, access, offset, key, flags, &made, context);
	if (rc != 0)
		return rc;
	region  = malloc(sizeof(*region));
	REQUIRE(region != NULL);
	*region = (struct region){.real = made, .start = buffer, .len = len, .access = access, .magic = LIVE};
	region->mr = (struct fid_mr){.fid = {.fclass = FI_CLASS_MR, .ops = &region_ops}, .mem_desc = region, .key = FI_KEY_NOTAVAIL};
	*mr = &region->mr;
	return 0;
}

static ssize_t receive(struct fid_ep *ep, void *buffer, size_t len, void *desc, fi_addr_t from, void *context)
{
	REQUIRE(covers(desc, buffer, len, FI_RECV));
	return real_msg->recv(ep, buffer, len, NULL, from, context);
}

static ssize_t send_message(struct fid_ep *ep, const void *buffer, size_t len, void *desc, fi_addr_t to, void *context)
{
	REQUIRE(covers(desc, buffer, len, FI_SEND));
	return real_msg->send(ep, buffer, len, NULL, to, context);
}

static ssize_t read_remote(struct fid_ep *ep, void *buffer, size_t len, void *desc, fi_addr_t from, uint64_t address, uint64_t key,
			   void *context)
{
	REQUIRE(covers(desc, buffer, len, FI_READ) && key != FI_KEY_NOTAVAIL);
	return real_rma->read(ep, buffer, len, NULL, from, address, key, context);
}

static ssize_t write_remote(struct fid_ep *ep, const struct fi_msg_rma *message, uint64_t flags)
{
	struct fi_msg_rma plain = *message;

	REQUIRE((flags & FI_DELIVERY_COMPLETE) != 0 && message->iov_count == 1 && message->rma_iov->key != FI_KEY_NOTAVAIL);
	REQUIRE(covers(message->desc[0], message->msg_iov->iov_base, message->msg_iov->iov_len, FI_WRITE));
	plain.desc = NULL;
	return real_rma->writemsg(ep, &plain, flags);
}

static int open_endpoint(struct fid_domain *domain, struct fi_info *info, struct fid_ep **ep, void *context)
{
	struct fi_info *plain = for_tcp(info);
	int             rc    = real_domain->endpoint(domain, plain, ep, context);

	REAL(fi_freeinfo)(plain);
	if (rc != 0)
		return rc;
	real_msg = (*ep)->msg;
	real_rma = (*ep)->rma;
	/* An operation that isn't named here, such as a write without delivery, is a null pointer. */
	msg_ops    = (struct fi_ops_msg){.size = sizeof(msg_ops), .recv = receive, .send = send_message, .inject = real_msg->inject};
	rma_ops    = (struct fi_ops_rma){.size = sizeof(rma_ops), .read = read_remote, .writemsg = write_remote};
	(*ep)->msg = &msg_ops;
	(*ep)->rma = &rma_ops;
	return 0;
}

static int open_queue(struct fid_domain *domain, struct fi_cq_attr *attr, struct fid_cq **cq, void *context)
{
	return attr->wait_obj == FI_WAIT_NONE ? real_domain->cq_open(domain, attr, cq, context) : -FI_ENOSYS;
}

static int open_domain(struct fid_fabric *fabric, struct fi_info *info, struct fid_domain **domain, void *context)
{
	struct fi_info *plain = for_tcp(info);
	int             rc    = real_fabric->domain(fabric, plain, domain, context);

	REAL(fi_freeinfo)(plain);
	if (rc != 0)
		return rc;
	real_domain    = (*domain)->ops;
	real_mr        = (*domain)->mr;
	domain_ops     = (struct fi_ops_domain){.size     = sizeof(domain_ops),
						.av_open  = real_domain->av_open,
						.srx_ctx  = real_domain->srx_ctx,
						.cq_open  = open_queue,
						.endpoint = open_endpoint};
	mr_ops         = (struct fi_ops_mr){.size = sizeof(mr_ops), .reg = register_memory};
	(*domain)->ops = &domain_ops;
	(*domain)->mr  = &mr_ops;
	return 0;
}

int fi_fabric(struct fi_fabric_attr *attr, struct fid_fabric **fabric, void *context)
{
	struct fi_fabric_attr plain = *attr;
	int                   rc;

	plain.prov_name = "tcp";
	rc              = REAL(fi_fabric)(&plain, fabric, context);
	if (rc != 0)
		return rc;
	real_fabric    = (*fabric)->ops;
	fabric_ops     = (struct fi_ops_fabric){
		.size = sizeof(fabric_ops), .domain = open_domain, .passive_ep = real_fabric->passive_ep, .wait_open = real_fabric->wait_open};
	(*fabric)->ops = &fabric_ops;
	return 0;
}

int fi_getinfo(uint32_t version, const char *node, const char *service, uint64_t flags, const struct fi_info *hints,
	       struct fi_info **info)
{
	struct fi_info *plain;
	int             rc;

	if ((hints->domain_attr->mr_mode & RULES) != RULES || hints->tx_attr->msg_order != 0)
		return -FI_ENODATA;
	plain = for_tcp(hints);
	rc    = REAL(fi_getinfo)(version, node, service, flags, plain, info);
	REAL(fi_freeinfo)(plain);
	for (struct fi_info *each = rc == 0 ? *info : NULL; each != NULL; each = each->next) {
		rename_provider(each, "strict");
		each->domain_attr->mr_mode = RULES;
		each->tx_attr->msg_order   = 0;
	}
	return rc;
}

void fi_freeinfo(struct fi_info *info)
{
	REAL(fi_freeinfo)(info);
}

struct fi_info *fi_dupinfo(const struct fi_info *info)
{
	return REAL(fi_dupinfo)(info);
}

const char *fi_strerror(int number)
{
	return REAL(fi_strerror)(number);
}

uint32_t fi_version(void)
{
	return REAL(fi_version)();
}
