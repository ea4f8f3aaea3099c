//! Container quotas.
