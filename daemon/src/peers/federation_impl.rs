//! The API's view of the federation: the local group, the list of regions, and forwarding to them.

use std::sync::Arc;

use hanse_api_http::federation::{
    DaemonRoom, Federation, ForwardError, ForwardedRequest, ForwardedResponse, NameReservation, RegionView,
};
use hanse_api_workspace::survival::region_labels;
use hanse_base::clock::Clock;
use hanse_base::id::{ClusterId, DaemonId, GroupId, RegionName};
use hanse_base::net::BoxFuture;
use hanse_store::home::Home;
use hanse_store::state::State;

use crate::config::{group_of, region_of};
use crate::peers::forwarding::Forwarding;
use crate::peers::name_messages::ReserveRequest;
use crate::peers::name_reservation::reserve;
use crate::peers::rooms;

/// Implements `api::Federation` on this daemon's replica and links.
pub(crate) struct FederationImpl {
    region: RegionName,
    home: Arc<dyn Home>,
    forwarding: Forwarding,
    clock: Arc<dyn Clock>,
}

impl FederationImpl {
    /// Creates the view. Its regions come from the directory.
    pub(crate) fn new(region: RegionName, home: Arc<dyn Home>, forwarding: Forwarding, clock: Arc<dyn Clock>) -> Self {
        Self { region, home, forwarding, clock }
    }

    fn unknown_group(&self, group: &GroupId) -> Option<ForwardError> {
        let region = region_of(group);
        let is_known = self.forwarding.directories().now().regions().contains(&region);
        (!is_known).then(|| ForwardError::Unreachable {
            region,
            why: "it is no region of the federation, or not any more".to_owned(),
        })
    }

    fn view(&self, state: &State, region: &RegionName) -> RegionView {
        let group = group_of(region);
        let labels = region_labels(state, &group);
        let local = *region == self.region;
        let reachable = local || self.forwarding.reaches(region);
        RegionView { region: region.clone(), group, labels, reachable, local }
    }
}

impl Federation for FederationImpl {
    fn local(&self) -> &Arc<dyn Home> {
        &self.home
    }

    fn daemon(&self) -> DaemonId {
        self.forwarding.fence().config.daemon
    }

    fn regions(&self) -> Vec<RegionView> {
        let state = self.home.read_local();
        self.forwarding.directories().now().regions().iter().map(|region| self.view(&state, region)).collect()
    }

    fn forward(
        &self,
        to: &GroupId,
        request: ForwardedRequest,
    ) -> BoxFuture<'_, Result<ForwardedResponse, ForwardError>> {
        let to = to.clone();
        Box::pin(async move {
            match self.unknown_group(&to) {
                Some(error) => Err(error),
                None => self.forwarding.forward(&to, request).await,
            }
        })
    }

    fn daemons(&self, regions: &[RegionName]) -> Vec<(RegionName, DaemonId)> {
        self.forwarding.linked(regions)
    }

    fn forward_to(
        &self,
        to: (RegionName, DaemonId),
        request: ForwardedRequest,
    ) -> BoxFuture<'_, Result<ForwardedResponse, ForwardError>> {
        Box::pin(self.forwarding.forward_to(to, request))
    }

    fn rooms(&self, group: &GroupId) -> BoxFuture<'_, Vec<DaemonRoom>> {
        Box::pin(rooms::of_region(&self.forwarding, region_of(group)))
    }

    fn reserve_name(
        &self,
        at: &GroupId,
        parent: &ClusterId,
        name: &str,
        id: &ClusterId,
    ) -> BoxFuture<'_, Result<NameReservation, ForwardError>> {
        let question =
            ReserveRequest { group: at.clone(), parent: parent.clone(), name: name.to_owned(), id: id.clone() };
        Box::pin(async move {
            if let Some(error) = self.unknown_group(&question.group) {
                return Err(error);
            }
            if question.group != *self.home.group() {
                return self.forwarding.reserve_name(&question).await;
            }
            let region = region_of(&question.group);
            reserve(&self.home, &self.clock, question).await.map_err(|why| ForwardError::Unreachable { region, why })
        })
    }
}
