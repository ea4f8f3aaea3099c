//! CSI's Controller service: creates, expands and deletes containers.
//!
//! A container is the driver's if its attribute `daos_csi.volume` holds its own ID. So a clone or a restored backup is not, and only
//! the driver's are expanded or destroyed. As attributes can't be set with the creation, a volume is made in three steps:
//!
//! 1. A container `NAME.unfinished` is created. Its owning group, `daos_csi@`, is set with it and says whose it is.
//! 2. It gets the attribute. A quota counts replicas and parity, so that of a redundant one is multiplied by its number of copies.
//! 3. It gets the label `NAME`.
//!
//! Nobody learns the ID before the last step, so a retry may destroy what has the first label and that group, and start again.
//!
//! Cost: five `daos` commands to create a volume and seven for a redundant one, three to expand and two to delete it. None lists the pool's containers.

mod daos;
pub(crate) mod parameters;

use crate::base::calls::{Answer, InFlight, call, locked};
use crate::base::identity::Driver;
use crate::base::socket::Socket;
use crate::base::volume::{Access, VolumeId};
use crate::csi::controller_server::{self, ControllerServer};
use crate::csi::identity_server::IdentityServer;
use crate::csi::{
    Capability, Confirmed, ControllerCapabilities, ControllerRpc, CreateVolumeRequest, CreateVolumeResponse,
    DeleteVolumeRequest, Empty, ExpandRequest, ExpandResponse, RpcCapability, ValidateRequest, ValidateResponse,
    Volume,
};
use daos::Daos;
use daos_common::label::{LABEL_BYTES_MAX, check_label};
use parameters::{Capacity, Parameters};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tonic::service::Routes;
use tonic::{Code, Request, Response, Status};

const VOLUME_ATTRIBUTE: &str = "daos_csi.volume";
const PARAMETERS_ATTRIBUTE: &str = "daos_csi.parameters";
const CLAIM_ATTRIBUTE: &str = "daos_csi.claim";
/// The quota over the capacity; 1 if it is missing. dfuse divides the sizes of `statfs` by it.
const COPIES_ATTRIBUTE: &str = "dfuse-copies";
/// By the CSI specification.
const NAME_BYTES_MAX: usize = 128;
const UNFINISHED: &str = ".unfinished";
const GROUP: &str = "daos_csi@";
const QUOTA: &str = "quota_bytes";

/// The service.
pub struct Controller {
    daos: Daos,
    in_flight: InFlight,
    timeout: Duration,
    evict_after: Option<Duration>,
    /// Since when volumes have been open that are to be deleted, by their IDs.
    still_open: Mutex<BTreeMap<String, Instant>>,
}

impl Controller {
    /// One whose calls end after `timeout`.
    pub fn new(timeout: Duration) -> Controller {
        Controller {
            daos: Daos::new(),
            in_flight: InFlight::default(),
            timeout,
            evict_after: None,
            still_open: Mutex::default(),
        }
    }

    /// The same, which closes the handles of a volume whose deletion has failed on them for a time.
    #[must_use]
    pub fn evicting_after(self, time: Option<Duration>) -> Controller {
        Controller { evict_after: time, ..self }
    }

    /// Serves until SIGTERM or SIGINT.
    ///
    /// # Errors
    /// The socket can't be made.
    pub async fn serve(self: Arc<Self>, endpoint: &Path) -> daos_common::Result<()> {
        let routes = Routes::new(IdentityServer::new(Driver)).add_service(ControllerServer::from_arc(self));
        Socket::bind(endpoint).await?.serve(routes).await
    }

    async fn create(&self, request: &CreateVolumeRequest) -> Answer<CreateVolumeResponse> {
        let label = label_of(&request.name)?;
        check_features(request)?;
        Access::check_all(&request.volume_capabilities)?;
        let parameters = Parameters::parse(&request.parameters)?;
        let capacity = Capacity::of(request.capacity_range.unwrap_or_default())?;
        let _guard = self.in_flight.take(&request.name)?;
        let labelled = VolumeId { pool: parameters.pool.clone(), container: label };
        let volume = match self.daos.attributes(&labelled).await? {
            Some(attributes) => self.existing(&labelled, &attributes, &parameters, capacity).await?,
            None => self.make(&labelled, &parameters, capacity.bytes()).await?,
        };
        Ok(CreateVolumeResponse { volume: Some(volume) })
    }

    /// The answer to a request for a label that is taken.
    async fn existing(
        &self,
        labelled: &VolumeId,
        attributes: &BTreeMap<String, String>,
        parameters: &Parameters,
        capacity: Capacity,
    ) -> Answer<Volume> {
        let id = self.daos.resolve(labelled).await?;
        if !is_own(&id, attributes) {
            return Err(in_the_way(labelled));
        }
        if attributes.get(PARAMETERS_ATTRIBUTE) != Some(&attribute_text(&parameters.summary())) {
            return Err(Status::already_exists("it exists with other parameters"));
        }
        let capacity_bytes = self.capacity(&id, copies_of(attributes)?).await?.unwrap_or(capacity.bytes());
        if !capacity.holds(capacity_bytes) {
            return Err(Status::already_exists(format!("it exists with another size, {capacity_bytes} bytes")));
        }
        Ok(Volume { capacity_bytes, volume_id: id.to_string() })
    }

    async fn make(&self, labelled: &VolumeId, parameters: &Parameters, capacity_bytes: i64) -> Answer<Volume> {
        let unfinished = VolumeId { container: format!("{}{UNFINISHED}", labelled.container), ..labelled.clone() };
        let mut attributes = format!("--attrs={PARAMETERS_ATTRIBUTE}:{}", attribute_text(&parameters.summary()));
        if let Some(claim) = &parameters.claim {
            attributes += &format!(",{CLAIM_ATTRIBUTE}:{}", attribute_text(claim));
        }
        let options = [parameters.options(capacity_bytes), vec![attributes, format!("--group={GROUP}")]].concat();
        let id = match self.daos.create(&unfinished, &options).await {
            Err(status) if status.code() == Code::AlreadyExists => {
                self.discard(&unfinished).await?;
                self.daos.create(&unfinished, &options).await?
            }
            Err(status) if status.code() == Code::NotFound => {
                let why = format!("there is no pool {}: create it, or mend the storage class", labelled.pool);
                return Err(Status::invalid_argument(why));
            }
            created => created?,
        };
        let copies = self.daos.copies(&id).await?;
        if copies > 1 {
            self.set_capacity(&id, capacity_bytes, copies).await?;
            self.daos.set_attribute(&id, COPIES_ATTRIBUTE, &copies.to_string()).await?;
        }
        self.daos.set_attribute(&id, VOLUME_ATTRIBUTE, &id.to_string()).await?;
        match self.daos.set_property(&id, "label", &labelled.container).await {
            Err(status) if status.code() == Code::AlreadyExists => {
                self.discard(&unfinished).await?;
                return Err(Status::aborted("another call has made it meanwhile; try again"));
            }
            renamed => renamed?,
        }
        tracing::info!(volume = %id, label = labelled.container, capacity_bytes, "created");
        Ok(Volume { capacity_bytes, volume_id: id.to_string() })
    }

    /// Destroys an unfinished container. By its label, so that one that has been finished meanwhile stays.
    async fn discard(&self, unfinished: &VolumeId) -> Answer<()> {
        if self.daos.property::<String>(unfinished, "group").await? != GROUP {
            return Err(in_the_way(unfinished));
        }
        self.daos.destroy(unfinished).await
    }

    async fn validate(&self, request: &ValidateRequest) -> Answer<ValidateResponse> {
        if request.volume_capabilities.is_empty() {
            return Err(Status::invalid_argument("the volume capabilities are missing"));
        }
        self.daos.attributes(&VolumeId::parse(&request.volume_id)?).await?.ok_or_else(not_found)?;
        let confirmed = Some(Confirmed { volume_capabilities: request.volume_capabilities.clone() });
        Ok(match Access::check_all(&request.volume_capabilities) {
            Ok(()) => ValidateResponse { confirmed, message: String::new() },
            Err(status) => ValidateResponse { confirmed: None, message: status.message().into() },
        })
    }

    async fn expand(&self, request: &ExpandRequest) -> Answer<ExpandResponse> {
        let range = request.capacity_range.filter(|range| *range != Default::default());
        let capacity = Capacity::of(range.ok_or_else(|| Status::invalid_argument("the capacity range is missing"))?)?;
        let id = VolumeId::parse(&request.volume_id)?;
        let _guard = self.in_flight.take(&request.volume_id)?;
        let attributes = self.daos.attributes(&id).await?.ok_or_else(not_found)?;
        if !is_own(&id, &attributes) {
            return Err(not_own("set its quota with `daos container set-prop`"));
        }
        let wanted_bytes = capacity.bytes();
        let copies = copies_of(&attributes)?;
        let capacity_bytes = match self.capacity(&id, copies).await? {
            // An administrator has lifted it.
            None => wanted_bytes,
            Some(bytes) if capacity.holds(bytes) => bytes,
            Some(bytes) if bytes > wanted_bytes => {
                return Err(Status::out_of_range(format!("it has {bytes} bytes, and volumes don't shrink")));
            }
            Some(_) => {
                self.set_capacity(&id, wanted_bytes, copies).await?;
                tracing::info!(volume = %id, capacity_bytes = wanted_bytes, "expanded");
                wanted_bytes
            }
        };
        Ok(ExpandResponse { capacity_bytes })
    }

    async fn delete(&self, request: &DeleteVolumeRequest) -> Answer<Empty> {
        let id = match VolumeId::parse(&request.volume_id) {
            Err(status) if status.code() == Code::NotFound => return Ok(Empty {}),
            id => id?,
        };
        let _guard = self.in_flight.take(&request.volume_id)?;
        let Some(attributes) = self.daos.attributes(&id).await? else { return Ok(Empty {}) };
        if !is_own(&id, &attributes) {
            return Err(not_own("give its volume the reclaim policy Retain, or destroy it yourself"));
        }
        let destroyed = self.daos.destroy(&id).await;
        let since = locked(&self.still_open).remove(&id.to_string());
        if destroyed.as_ref().is_err_and(|status| status.code() == Code::FailedPrecondition) {
            self.note_still_open(&id, since.unwrap_or_else(Instant::now)).await?;
        }
        destroyed?;
        tracing::info!(volume = %id, "deleted");
        Ok(Empty {})
    }

    /// The destroy is left to the next attempt. A live mount that is in use has connected again by then.
    async fn note_still_open(&self, id: &VolumeId, since: Instant) -> Answer<()> {
        if self.evict_after.is_some_and(|time| since.elapsed() >= time) {
            tracing::warn!(volume = %id, "evicting its handles, which may be those of a dead node");
            return self.daos.evict(id).await;
        }
        locked(&self.still_open).insert(id.to_string(), since);
        Ok(())
    }

    async fn capacity(&self, id: &VolumeId, copies: i64) -> Answer<Option<i64>> {
        let bytes: u64 = self.daos.property(id, QUOTA).await?;
        Ok((bytes > 0).then(|| i64::try_from(bytes).unwrap_or(i64::MAX) / copies))
    }

    async fn set_capacity(&self, id: &VolumeId, bytes: i64, copies: i64) -> Answer<()> {
        let too_large =
            || Status::out_of_range(format!("no quota holds {copies} copies of {bytes} bytes: ask for less"));
        self.daos.set_property(id, QUOTA, &bytes.checked_mul(copies).ok_or_else(too_large)?.to_string()).await
    }
}

#[tonic::async_trait]
impl controller_server::Controller for Controller {
    async fn controller_get_capabilities(&self, _: Request<Empty>) -> Answer<Response<ControllerCapabilities>> {
        let all = [ControllerRpc::CreateDeleteVolume, ControllerRpc::ExpandVolume];
        let capabilities = all.map(|rpc| RpcCapability { rpc: Some(Capability { r#type: rpc.into() }) }).into();
        Ok(Response::new(ControllerCapabilities { capabilities }))
    }

    async fn create_volume(&self, request: Request<CreateVolumeRequest>) -> Answer<Response<CreateVolumeResponse>> {
        let request = request.get_ref();
        call(&format!("creating volume {:.200}", request.name), self.timeout, self.create(request)).await
    }

    async fn validate_volume_capabilities(
        &self,
        request: Request<ValidateRequest>,
    ) -> Answer<Response<ValidateResponse>> {
        let request = request.get_ref();
        call(&format!("checking volume {:.300}", request.volume_id), self.timeout, self.validate(request)).await
    }

    async fn controller_expand_volume(&self, request: Request<ExpandRequest>) -> Answer<Response<ExpandResponse>> {
        let request = request.get_ref();
        call(&format!("expanding volume {:.300}", request.volume_id), self.timeout, self.expand(request)).await
    }

    async fn delete_volume(&self, request: Request<DeleteVolumeRequest>) -> Answer<Response<Empty>> {
        let request = request.get_ref();
        call(&format!("deleting volume {:.300}", request.volume_id), self.timeout, self.delete(request)).await
    }
}

/// The label of a volume's container: its name if that can be one, and else a hash of it.
fn label_of(name: &str) -> Answer<String> {
    let is_banned = |letter: char| letter.is_control() && !matches!(letter, '\t' | '\n' | '\r');
    if name.is_empty() || name.len() > NAME_BYTES_MAX || name.contains(is_banned) {
        return Err(Status::invalid_argument(format!(
            "a name has 1 to {NAME_BYTES_MAX} bytes, and no control characters"
        )));
    }
    let fits = name.len() + UNFINISHED.len() <= LABEL_BYTES_MAX && !name.ends_with(UNFINISHED);
    let digest = || Sha256::digest(name).iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    Ok(if fits && check_label(name).is_ok() { name.into() } else { format!("csi-{}", digest()) })
}

fn copies_of(attributes: &BTreeMap<String, String>) -> Answer<i64> {
    let Some(text) = attributes.get(COPIES_ATTRIBUTE) else { return Ok(1) };
    text.trim().parse().ok().filter(|copies| *copies > 0).ok_or_else(|| {
        Status::failed_precondition(format!(
            "its attribute {COPIES_ATTRIBUTE} is {text:.40?}: set it to its number of replicas with `daos container set-attr`"
        ))
    })
}

fn check_features(request: &CreateVolumeRequest) -> Answer<()> {
    let why = if request.volume_content_source.is_some() {
        "a volume can't be made from a snapshot or another volume: leave the data source out"
    } else if request.accessibility_requirements.is_some() {
        "volumes have no topology, all nodes reach them: leave allowedTopologies out"
    } else if !request.mutable_parameters.is_empty() {
        "volumes have no mutable parameters: leave the volume attributes class out"
    } else {
        return Ok(());
    };
    Err(Status::invalid_argument(why))
}

fn is_own(id: &VolumeId, attributes: &BTreeMap<String, String>) -> bool {
    attributes.get(VOLUME_ATTRIBUTE) == Some(&id.to_string())
}

/// `daos` takes a comma for the end of a value.
fn attribute_text(text: &str) -> String {
    text.replace(',', ";")
}

fn not_found() -> Status {
    Status::not_found("there is no such container")
}

fn not_own(remedy: &str) -> Status {
    Status::failed_precondition(format!(
        "the driver did not make this container (its attribute {VOLUME_ATTRIBUTE} isn't this ID) and leaves it alone; {remedy}"
    ))
}

fn in_the_way(labelled: &VolumeId) -> Status {
    Status::already_exists(format!("the driver did not make the container {labelled}: give that another label"))
}
