# shellcheck shell=bash disable=SC2034
# Sourced: for each MPI, the variables that keep it on shared memory and loopback, and have waiting ranks yield the CPU.

# Intel's own libfabric stays in use, as in a job on several hosts: it has to share the process with ours.
intel_settings=(I_MPI_FABRICS=shm:ofi FI_PROVIDER=tcp FI_TCP_IFACE=lo I_MPI_HYDRA_IFACE=lo I_MPI_HYDRA_BOOTSTRAP=fork
    I_MPI_PIN=off I_MPI_SPIN_COUNT=1 I_MPI_THREAD_YIELD=3 I_MPI_THREAD_SLEEP=100)

mpich_settings=(MPIR_CVAR_CH4_NETMOD=ucx "UCX_TLS=self,sm" HYDRA_IFACE=lo HYDRA_LAUNCHER=fork MPIR_CVAR_CH4_PROGRESS_THROTTLE=1)

openmpi_settings=(OMPI_MCA_pml=ob1 "OMPI_MCA_btl=self,vader" OMPI_MCA_oob_tcp_if_include=lo OMPI_MCA_plm=isolated
    OMPI_MCA_hwloc_base_binding_policy=none OMPI_MCA_rmaps_base_oversubscribe=1 OMPI_MCA_mpi_yield_when_idle=1
    OMPI_ALLOW_RUN_AS_ROOT=1 OMPI_ALLOW_RUN_AS_ROOT_CONFIRM=1)
